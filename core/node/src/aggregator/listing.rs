//! The listing of its history that an aggregator serves to the others.

use std::time::Duration;

use bytes::Bytes;
use zipnet_core::types::time::Time;
use zipnet_link::connection::download::{Chunk, Range};

/// An older listing is not served. Its reader adds this time to each age in it, so that no fetched file gets younger.
pub(super) const LISTING_AGE_MAX: Duration = Duration::from_secs(20);

pub(super) struct Listing {
    bytes: Bytes,
    /// The ages in it were measured no earlier than this.
    pub(super) measured_at: Time,
}

impl Listing {
    pub(super) fn new(bytes: Vec<u8>, measured_at: Time) -> Self {
        Self { bytes: bytes.into(), measured_at }
    }

    pub(super) fn read(&self, now: Time, range: &Range) -> Chunk {
        if now.since(self.measured_at) > LISTING_AGE_MAX {
            return Chunk::Unavailable;
        }

        let len = self.bytes.len();
        let start = usize::try_from(range.offset).unwrap_or(usize::MAX).min(len);
        // An empty chunk must be the last one.
        let end = start.saturating_add(range.len.max(1) as usize).min(len);
        Chunk::Content { bytes: self.bytes.slice(start..end), is_last: end == len }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_link::connection::download::LISTING;

    use super::*;

    #[test]
    fn an_outdated_listing_is_not_served() {
        let listing = Listing::new(b"{}".to_vec(), Time(0));
        let range = Range { name: LISTING.to_owned(), offset: 0, len: 100 };
        let last_moment = Time(0).after(LISTING_AGE_MAX);

        assert!(matches!(listing.read(last_moment, &range), Chunk::Content { is_last: true, .. }));
        assert!(matches!(
            listing.read(last_moment.after(Duration::from_millis(1)), &range),
            Chunk::Unavailable
        ));
    }

    #[test]
    fn a_long_listing_is_served_in_chunks() {
        let listing = Listing::new(b"abc".to_vec(), Time(0));
        let read = |offset| listing.read(Time(0), &Range { name: LISTING.to_owned(), offset, len: 2 });

        assert_eq!(read(0), Chunk::Content { bytes: "ab".into(), is_last: false });
        assert_eq!(read(2), Chunk::Content { bytes: "c".into(), is_last: true });
    }
}
