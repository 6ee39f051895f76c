//! How a reader treats the web servers of archives, as those and its application see it.

use litemap::LiteMap;
use zipnet_core::types::time::Time;

use super::{Read, Verdict, need};
use crate::lite_set::LiteSet;

/// The requests of one process.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// The archives that have been unavailable, each with the end of its last `Retry-After`.
    failed: LiteMap<String, Time>,
    /// Those of them that a warning has named.
    named: LiteSet<String>,
    /// It has paused since its last request or record.
    has_paused: bool,
}

impl Requests {
    /// `is_archived` says whether this delivers a record that only an archive has supplied. `was_faulty` says whether a
    /// fault has affected the reader's machine, whose clock may therefore run fast.
    pub(super) fn follow(
        &mut self,
        now: Time,
        read: &Read<'_>,
        is_archived: bool,
        was_faulty: bool,
    ) -> Verdict {
        match *read {
            Read::Begins { .. } => *self = Self::default(),
            Read::Pauses => self.has_paused = true,
            Read::Asks(archive) => {
                self.has_paused = false;
                let is_due = self.failed.get(archive).is_none_or(|until| *until <= now);
                need(is_due || was_faulty, "requests", || {
                    format!("asks {archive} again before its Retry-After has passed")
                })?;
            }
            Read::Unavailable { archive, retry_after } => {
                self.failed.insert(archive.to_owned(), now.after(retry_after.unwrap_or_default()));
            }
            Read::Warns(text) => {
                self.named.extend(self.failed.keys().filter(|it| text.contains(*it)).cloned())
            }
            Read::Record { record, .. } => {
                need(!(core::mem::take(&mut self.has_paused) && is_archived), "requests", || {
                    format!("waits before it delivers {}, but asks no archive again", record.round)
                })?;
                if let Some(archive) = self.failed.keys().find(|it| !self.named.contains(*it)) {
                    return Err(("requests", format!("does not warn that {archive} was unavailable")));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use zipnet_core::types::id::Digest;

    use super::*;
    use crate::sample::record;

    #[test]
    fn a_reader_respects_a_limit_warns_of_it_and_waits_only_to_ask_again() {
        let (record, wait) = (record(1, Digest::default()).0, Duration::from_secs(2));
        let delivers = Read::Record { record: &record, confirmed: true, signers: &[] };
        let (mut requests, later) = (Requests::default(), Time(0).after(wait));
        for (now, read, holds) in [
            (Time(0), &Read::Unavailable { archive: "one", retry_after: Some(wait) }, true),
            (Time(0), &Read::Asks("two"), true),
            (Time(0), &Read::Asks("one"), false),
            (later, &delivers, false),
            (later, &Read::Warns("archive one: it is unavailable"), true),
            (later, &Read::Pauses, true),
            (later, &delivers, false),
            (later, &Read::Pauses, true),
            (later, &Read::Asks("one"), true),
            (later, &delivers, true),
        ] {
            assert_eq!(requests.follow(now, read, true, false).is_ok(), holds, "{read:?}");
        }
    }
}
