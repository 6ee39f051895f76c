//! Rollback protection for release manifests and collateral. An attacker who controls the host could supply old ones that
//! still admit a retired image or a revoked machine, so a lower version number is never accepted.
//!
//! The numbers are kept in a small file in the state folder, one per line.

use zipnet_core::checks::{Check, Checks};
use zipnet_core::signatures::attestation::Edition;

/// The file's name in the state folder.
pub const FILE: &str = "attestation";
/// The key of the first line, which holds the newest signed date seen.
const NEWEST: &str = "newest";

/// A version number that is lower than one seen before.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "accept an older release manifest or older collateral: {name} has number {have}, but this node has already \
     seen {seen}; install the newest ones"
)]
pub struct Older {
    name: String,
    have: u64,
    seen: u64,
}

/// Merges the next edition into `seen`, keeping the highest of each number.
///
/// # Errors
/// If a number has decreased. `seen` is then unchanged.
pub fn follow(seen: &mut Edition, next: &Edition, checks: &impl Checks) -> Result<(), Older> {
    let older = next.numbers.iter().find_map(|(name, have)| {
        let seen = seen.numbers.get(name).filter(|seen| *seen > have)?;
        Some(Older { name: name.clone(), have: *have, seen: *seen })
    });
    if let Some(older) = older.filter(|_| checks.enforce(Check::EditionRises)) {
        return Err(older);
    }
    seen.newest = seen.newest.max(next.newest);
    seen.numbers.extend(next.numbers.iter().map(|(name, number)| (name.clone(), *number)));
    Ok(())
}

/// Formats the file.
#[must_use]
pub fn text(seen: &Edition) -> String {
    let numbers = seen.numbers.iter().map(|(name, number)| format!("{name} {number}\n"));
    [format!("{NEWEST} {}\n", seen.newest)].into_iter().chain(numbers).collect()
}

/// Parses the file. Returns `None` if it is malformed.
#[must_use]
pub fn read(text: &str) -> Option<Edition> {
    let mut lines = text.lines().map(|line| {
        let (name, number) = line.split_once(' ')?;
        Some((name.to_owned(), number.parse().ok()?))
    });
    let (_, newest) = lines.next()?.filter(|(name, _)| name == NEWEST)?;
    Some(Edition { newest, numbers: lines.collect::<Option<_>>()? })
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;

    use super::*;
    use crate::sample::Without;

    fn edition(newest: u64, numbers: &[(&str, u64)]) -> Edition {
        let numbers = numbers.iter().map(|(name, number)| ((*name).to_owned(), *number)).collect();
        Edition { newest, numbers }
    }

    #[test]
    fn no_number_goes_back_and_all_of_them_are_remembered() {
        let mut seen = Edition::default();
        assert_eq!(follow(&mut seen, &edition(70, &[("manifest:a", 5), ("b", 60)]), &Strict), Ok(()));
        // A new key has its own counter, and absent keys are remembered.
        assert_eq!(follow(&mut seen, &edition(50, &[("manifest:c", 1), ("b", 60)]), &Strict), Ok(()));
        let known = edition(70, &[("manifest:a", 5), ("manifest:c", 1), ("b", 60)]);
        assert_eq!(seen, known);
        for old in [edition(90, &[("manifest:a", 4), ("b", 61)]), edition(90, &[("b", 59)])] {
            let refused = follow(&mut seen, &old, &Strict).expect_err("it is older").to_string();
            assert!(
                refused.contains("number 4, but this node has already seen 5") || refused.contains("59"),
                "{refused}"
            );
            assert_eq!(seen, known, "nothing has changed");
        }
        assert_eq!(follow(&mut seen, &edition(90, &[("b", 59)]), &Without(Check::EditionRises)), Ok(()));
    }

    #[test]
    fn what_was_written_is_read_and_a_damaged_file_is_none() {
        for seen in [Edition::default(), edition(70, &[("manifest:a", 5), ("b", u64::MAX)])] {
            assert_eq!(read(&text(&seen)), Some(seen));
        }
        for damaged in ["", "rubbish", "b 5\n", "newest x\n", "newest 5\nb\n", "newest 5\nb -1\n"] {
            assert_eq!(read(damaged), None, "{damaged}");
        }
    }
}
