//! Parses effects in traces of version 1, like `Core(Applied(RoundOpened { … }))`. Current builds only read that
//! format.

use zipnet_core::types::id::Round;

use super::Milestone;

/// The names of version 1 that are not the present ones in camel case.
const RENAMED: [(&str, &str); 5] = [
    ("Applied", "entry-applied"),
    ("Failed", "consensus-failed"),
    ("HeaderLive", "round-live"),
    ("Past", "read-again"),
    ("Warned", "warning"),
];

/// What an effect was called in version 1.
pub(crate) fn alias(name: &str) -> String {
    let capitalized = |word: &str| {
        let mut letters = word.chars();
        letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect::<String>()
    };
    let renamed = RENAMED.iter().find(|(_, new)| *new == name);
    renamed.map_or_else(|| name.split('-').map(capitalized).collect(), |(old, _)| (*old).to_owned())
}

/// The present name of such an effect.
pub(super) fn name(detail: &str) -> Option<String> {
    let wrappers = ["Finished { report: ", "Consensus(", "Core(", "Applied("];
    let inner = wrappers.iter().fold(detail, |rest, wrapper| rest.strip_prefix(wrapper).unwrap_or(rest));
    let old = inner.split(|letter: char| !letter.is_ascii_alphabetic()).next()?;
    if let Some((_, new)) = RENAMED.iter().find(|(known, _)| *known == old) {
        return Some((*new).to_owned());
    }
    let mut new = String::new();
    for letter in old.chars() {
        new.extend((letter.is_ascii_uppercase() && !new.is_empty()).then_some('-'));
        new.push(letter.to_ascii_lowercase());
    }
    old.starts_with(char::is_uppercase).then_some(new)
}

pub(super) fn milestone(detail: &str) -> Option<Milestone> {
    let after = |label: &str| detail.split_once(label)?.1.split([')', ',', ' ']).next();
    let round = || after("round: Round(")?.parse().ok().map(Round);
    Some(match name(detail)?.as_str() {
        "spawning" => Milestone::Spawned { peer: after("PeerId(")?.to_owned() },
        "round-opened" => Milestone::Opened { round: round()?, header: detail.to_owned() },
        "round-finalized" => Milestone::Ended { round: round()?, is_abandoned: false },
        "round-abandoned" => Milestone::Ended { round: round()?, is_abandoned: true },
        "leader" => {
            Milestone::Leader { term: after("term: ")?.parse().ok()?, local: after("me: ")? == "true" }
        }
        _ => return None,
    })
}
