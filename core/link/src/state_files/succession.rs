//! Proof that a process succeeds another one in the same state folder, so that peers need not wait for the old one to time
//! out.
//!
//! Only one process can use a state folder, so its predecessors are gone, although peers may still hold connections to
//! them. Each process reveals one value of a hash chain seeded in the folder: the digest of its successor's value, as in
//! Lamport's one-time passwords (Communications of the ACM 24/11, 1981). A peer that saw an earlier value can verify a
//! later one. The next value cannot be predicted without the folder, even with the node's secret.
//!
//! A restored or copied folder repeats an earlier value, which proves nothing and is harmless.

use zipnet_core::types::id::Digest;

use crate::config::parse_peer;
use crate::connection::admit::duplicates::before;
use crate::host::{Files, Host, with_files};

/// The file in the state folder that holds the number of values left and the chain's last value.
pub const FILE: &str = "succession";

/// The length of a chain. The next process starts a new chain and cannot prove succession.
const STARTS: u32 = 1000;

/// The value for this process. `fresh` seeds a new chain if there is none, and is itself the value if the file cannot be
/// written.
pub(crate) async fn next<H: Host>(host: &H, fresh: Digest) -> Digest {
    with_files::<H::Runtime, _, _>(host.files(), move |files| Ok(next_on(files, fresh)))
        .await
        .unwrap_or(fresh)
}

fn next_on(files: &impl Files, fresh: Digest) -> Digest {
    let kept = files.read(FILE).ok().flatten().and_then(|text| from_text(&text));
    let (left, last) = kept.unwrap_or((STARTS, fresh));
    // Save first: a repeated value proves nothing.
    if files.write(FILE, &format!("{} {last}\n", left - 1)).is_err() {
        return fresh;
    }
    (1..left).fold(last, |value, _| before(&value))
}

/// Parses the file. Returns `None` if it is malformed or the chain is used up.
fn from_text(text: &str) -> Option<(u32, Digest)> {
    let (left, last) = text.trim_end().split_once(' ')?;
    let left = left.parse().ok().filter(|left| (1..=STARTS).contains(left))?;
    Some((left, Digest(parse_peer(last)?.0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::admit::duplicates::follows;
    use crate::sample::Folder;

    fn next(folder: &Folder, fresh: u8) -> Digest {
        next_on(folder, Digest([fresh; 32]))
    }

    #[test]
    fn a_process_follows_those_before_it_and_no_other() {
        let folder = Folder::default();
        let said: Vec<_> = (0..70).map(|start| next(&folder, start)).collect();
        for (later, value) in said.iter().enumerate() {
            for (earlier, other) in said.iter().enumerate() {
                let expected = earlier < later && later - earlier <= 64;
                assert_eq!(follows(value, other), expected, "{later} after {earlier}");
            }
        }
        assert!(!follows(&next(&Folder::default(), 0), &said[0]), "another folder");
    }

    #[test]
    fn a_copy_of_a_folder_follows_nobody_that_was_there_since() {
        let folder = Folder::default();
        let first = next(&folder, 1);
        let copy = folder.copy();
        let (original, copied) = (next(&folder, 2), next(&copy, 3));
        assert!(follows(&original, &first) && follows(&copied, &first));
        assert!(!follows(&copied, &original) && !follows(&original, &copied));
    }

    #[test]
    fn a_chain_ends_and_another_one_begins() {
        let folder = Folder::default();
        let mut before = next(&folder, 1);
        for start in 1..STARTS {
            let value = next(&folder, 2);
            assert!(follows(&value, &before), "start {start}");
            before = value;
        }
        let begun = next(&folder, 3);
        assert!(!follows(&begun, &before));
        assert!(follows(&next(&folder, 4), &begun));
    }

    #[test]
    fn a_folder_that_cannot_be_used_costs_nothing_but_time() {
        for damaged in ["", "7", "0 ", "rubbish rubbish", "5 abc", &format!("1001 {}", Digest([1; 32]))] {
            let folder = Folder::default();
            folder.write(FILE, damaged).unwrap();
            let first = next(&folder, 1);
            assert!(follows(&next(&folder, 2), &first), "{damaged:?}");
        }
        let broken = Folder::read_only();
        assert_eq!(next(&broken, 5), Digest([5; 32]));
    }
}
