//! What the servers' operators call the members. Records show which ids took part, so only servers get this.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;

use crate::config::parse_peer;

/// The line that ends the description. It and the following lines are comments in TOML.
pub(super) const HEADING: &str = "# zipnet names, for servers only";
const BOT: &str = "bot";

/// The part of an offer that follows its description. It is displayed as that part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// Each name has one line.
    pub members: BTreeMap<PeerId, String>,
    /// The members that the sender does not count for good.
    pub bots: BTreeSet<PeerId>,
}

impl Names {
    /// Skips the lines that it does not know.
    pub(super) fn parse(text: &str) -> Self {
        let mut names = Self::default();
        for (first, rest) in text.lines().filter_map(|line| line.strip_prefix("# ")?.split_once(' ')) {
            if first == BOT {
                names.bots.extend(parse_peer(rest));
            } else {
                names.members.extend(parse_peer(first).map(|member| (member, rest.to_owned())));
            }
        }
        names
    }
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self != Self::default() {
            writeln!(f, "{HEADING}")?;
        }
        self.members.iter().try_for_each(|(member, name)| writeln!(f, "# {member} {name}"))?;
        self.bots.iter().try_for_each(|bot| writeln!(f, "# {BOT} {bot}"))
    }
}
