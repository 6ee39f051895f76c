//! What a server or an aggregator tells its peers about the description that its operator has applied.
//!
//! A node never parses or uses a description. It only holds its peers' copies until its operator asks for one.

mod names;

use core::cmp::Ordering;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use zipnet_core::types::id::{Digest, PeerId, Role};

pub use self::names::Names;
use crate::config::parse_peer;

/// The name of a node's own offer, in the folder of its client allow-list.
pub const FILE: &str = "offer.toml";

/// The longest description that is offered. That is enough for about 800 members.
pub const DESCRIPTION_LEN_MAX: usize = 60_000;

/// How the file begins. The rest of that line is the revision, and the description follows it.
const HEADING: &str = "# zipnet offer 2";
/// The same without names. A release that would pass them on to aggregators reads only this.
const PLAIN_HEADING: &str = "# zipnet offer 1";
const _: () = assert!(zipnet_facts::formats::OFFER.is_named_by(HEADING.as_bytes()));

/// An applied description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// Which one it is.
    pub revision: Revision,
    /// Its text, which [`Names`] may follow. An aggregator sends none, and neither does a server if it is too long.
    pub description: Option<String>,
}

/// Identifies what all operators' copies of a description should have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// A number that rises with every change, and with every merge that adds one.
    pub changes: u64,
    /// The digest of that content.
    pub digest: Digest,
}

/// How a peer's description differs from one's own. Both can hold after simultaneous changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// The peer has a change that we lack.
    pub is_ahead: bool,
    /// The peer lacks a change of ours.
    pub is_behind: bool,
}

/// What a node knows of one peer's description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerOffer {
    /// The role in which this node lists the peer.
    pub role: Role,
    /// The last one that the peer has sent, unless it has withdrawn it.
    pub offer: Option<Offer>,
    /// Whether that came over the present link. Otherwise, the peer may have another one by now.
    pub is_current: bool,
    /// Whether this is a server that none of this node's statements names.
    #[serde(rename = "is_replaced")]
    pub is_unnamed: bool,
}

/// The peers whose descriptions differ from a node's own, or may differ.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OfferView {
    /// The servers that have a change that this node lacks.
    pub ahead: BTreeSet<PeerId>,
    /// The servers and aggregators that lack a change of this node.
    pub behind: BTreeSet<PeerId>,
    /// Those that are not linked, or have said nothing.
    pub unknown: BTreeSet<PeerId>,
}

/// Why a text is not the file of an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a first line of `{HEADING}` and a revision")]
pub struct NotAnOffer;

impl Revision {
    /// Of two different revisions, the one with more changes has something that the other lacks.
    #[must_use]
    pub fn compare_peer(self, peer: Self) -> Comparison {
        if self.digest == peer.digest {
            return Comparison::default();
        }
        let order = peer.changes.cmp(&self.changes);
        Comparison { is_ahead: order != Ordering::Less, is_behind: order != Ordering::Greater }
    }
}

impl Offer {
    /// Leaves out a description that is empty or too long.
    #[must_use]
    pub fn new(revision: Revision, description: &str) -> Self {
        let fits = (1..=DESCRIPTION_LEN_MAX).contains(&description.len());
        Self { revision, description: fits.then(|| description.to_owned()) }
    }

    /// Adds the members' names, if they fit.
    #[must_use]
    pub fn with_names(mut self, names: &Names) -> Self {
        let named = self.description.as_ref().map(|description| format!("{description}{names}"));
        if named.as_ref().is_some_and(|text| text.len() <= DESCRIPTION_LEN_MAX) {
            self.description = named;
        }
        self
    }

    /// The names that follow the description.
    #[must_use]
    pub fn names(&self) -> Names {
        Names::parse(self.parts().1)
    }

    /// What an aggregator gets.
    pub(crate) fn without_names(&self) -> Self {
        Self::new(self.revision, self.parts().0)
    }

    /// The description and the names. A signed address in the description may quote their heading, but begins no line.
    fn parts(&self) -> (&str, &str) {
        let text = self.description.as_deref().unwrap_or_default();
        text.split_at(text.find(&format!("\n{}", names::HEADING)).map_or(text.len(), |end| end + 1))
    }

    /// Formats the file.
    #[must_use]
    pub fn text(&self) -> String {
        let Revision { changes, digest } = self.revision;
        let text = self.description.as_deref().unwrap_or_default();
        let heading = if self.parts().1.is_empty() { PLAIN_HEADING } else { HEADING };
        format!("{heading} {changes} {digest}\n{text}")
    }

    /// Parses the file.
    ///
    /// # Errors
    /// If its first line is not the one that [`Self::text`] writes.
    pub fn parse(text: &str) -> Result<Self, NotAnOffer> {
        let (heading, description) = text.split_once('\n').ok_or(NotAnOffer)?;
        let values = heading
            .strip_prefix(HEADING)
            .or_else(|| heading.strip_prefix(PLAIN_HEADING))
            .ok_or(NotAnOffer)?;
        let ["", changes, digest] = Vec::from_iter(values.trim_end().split(' '))[..] else {
            return Err(NotAnOffer);
        };

        let changes = changes.parse().map_err(|_| NotAnOffer)?;
        let PeerId(digest) = parse_peer(digest).ok_or(NotAnOffer)?;
        Ok(Self::new(Revision { changes, digest: Digest(digest) }, description))
    }

    pub(crate) fn within_limits(&self) -> bool {
        self.description.as_ref().is_none_or(|text| text.len() <= DESCRIPTION_LEN_MAX)
    }
}

impl OfferView {
    pub(crate) fn add(&mut self, own: Revision, peer: PeerId, known: &PeerOffer) {
        let comparison = known.offer.as_ref().map(|offer| own.compare_peer(offer.revision));

        // A server that has left cannot take back what it has offered. An aggregator's word counts only about itself.
        if comparison.is_some_and(|it| it.is_ahead) && known.role == Role::Server {
            self.ahead.insert(peer);
        }
        match comparison {
            Some(comparison) if known.is_current => self.behind.extend(comparison.is_behind.then_some(peer)),
            Some(_) | None => self.unknown.extend([peer]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::peer;

    fn revision(changes: u64, content: u8) -> Revision {
        Revision { changes, digest: Digest([content; 32]) }
    }

    #[test]
    fn the_file_is_read_as_it_was_written_or_saved() {
        let offer = Offer::new(revision(7, 1), "schema = 1\n");
        assert_eq!(Offer::parse(&offer.text()), Ok(offer.clone()));

        let saved = offer.text().replace('\n', "\r\n");
        assert_eq!(Offer::parse(&saved).map(|it| it.revision), Ok(offer.revision));
        for text in [
            "",
            "schema = 1\n",
            &offer.text().replace("offer 1", "offer 12"),
            &offer.text().replace(" 7 ", " x "),
            "# zipnet offer 1 7 ab\n",
        ] {
            assert_eq!(Offer::parse(text), Err(NotAnOffer), "{text}");
        }
    }

    #[test]
    fn names_are_stored_with_the_description_and_can_be_left_out() {
        let plain = Offer::new(revision(7, 1), "schema = 1\n");
        let names = Names { members: [(peer(1), "Ann Lee".to_owned())].into(), bots: [peer(2)].into() };
        let stored = format!(
            "# zipnet offer 2 7 {}\nschema = 1\n# zipnet names, for servers only\n# {} Ann Lee\n# bot {}\n",
            plain.revision.digest,
            peer(1),
            peer(2)
        );

        assert_eq!(plain.clone().with_names(&names).text(), stored);
        for text in [stored.replace('\n', "\r\n"), stored] {
            let offer = Offer::parse(&text).unwrap();
            assert_eq!(offer.names(), names);
            assert!(!offer.without_names().text().contains("Ann"));
        }
        let quoting = Offer::new(plain.revision, &format!("address = '{}'\n", names::HEADING));
        assert_eq!(quoting.clone().with_names(&names).without_names(), quoting);
        let longest = Offer::new(plain.revision, &"x".repeat(DESCRIPTION_LEN_MAX));
        assert_eq!(longest.clone().with_names(&names), longest);
    }

    #[test]
    fn a_long_description_is_left_out() {
        let longest = "x".repeat(DESCRIPTION_LEN_MAX);
        assert!(Offer::new(revision(1, 1), &longest).description.is_some());
        assert_eq!(Offer::new(revision(1, 1), &(longest + "x")).description, None);
    }

    #[test]
    fn a_peers_long_description_exceeds_the_limits() {
        for (len, is_allowed) in [(DESCRIPTION_LEN_MAX, true), (DESCRIPTION_LEN_MAX + 1, false)] {
            let offer = Offer { description: Some("x".repeat(len)), ..Offer::new(revision(1, 1), "") };
            assert_eq!(offer.within_limits(), is_allowed);
        }
    }

    #[test]
    fn only_a_current_answer_shows_that_a_peer_agrees() {
        let mut view = OfferView::default();
        for (number, role, theirs, is_current) in [
            (1, Role::Server, Some(revision(9, 5)), true),
            (2, Role::Server, Some(revision(6, 6)), true),
            (3, Role::Server, Some(revision(4, 4)), true),
            (4, Role::Server, Some(revision(5, 6)), true),
            (5, Role::Server, Some(revision(5, 5)), false),
            (6, Role::Server, Some(revision(6, 6)), false),
            (7, Role::Server, None, true),
            (8, Role::Aggregator, Some(revision(6, 6)), true),
            (9, Role::Aggregator, Some(revision(4, 4)), true),
        ] {
            let offer = theirs.map(|revision| Offer::new(revision, ""));
            view.add(revision(5, 5), peer(number), &PeerOffer { role, offer, is_current, is_unnamed: false });
        }

        assert_eq!(view.ahead, [2, 4, 6].map(peer).into());
        assert_eq!(view.behind, [3, 4, 9].map(peer).into());
        assert_eq!(view.unknown, [5, 6, 7].map(peer).into());
    }
}
