//! Downloads files from the aggregator's archive, over the links of a running node.
//!
//! One chunk is on its way at a time, and its size adapts to the link. A round's header therefore never waits for long
//! behind a download, however slow the link is.

use core::time::Duration;

use zipnet_link::connection::download::{CHUNK_BYTES_MAX, Chunk, Range};
use zipnet_link::control::{Downloaded, Handle};

use crate::layout::INDEX;
use crate::{FetchError, Limits};

const CHUNK_BYTES_MIN: u32 = 2 << 10;
/// How much longer than the fastest one a chunk may take. Below half of that, the next one is larger.
const DELAY_MAX: Duration = Duration::from_millis(200);

/// The archive of the aggregator that a node uses.
#[derive(Debug)]
pub struct Downloader {
    node: Handle,
    pace: Pace,
}

#[derive(Clone, Copy, Debug)]
struct Pace {
    /// The size of the next chunk.
    len: u32,
    /// The shortest time for an answer, which is about that of an empty link.
    fastest: Duration,
}

impl Downloader {
    /// The name of this archive in warnings.
    pub const NAME: &str = "of the aggregator";

    /// Downloads through this client or reader.
    #[must_use]
    pub const fn new(node: Handle) -> Self {
        Self { node, pace: Pace::FIRST }
    }

    /// Fetches a whole file. Time without a link does not count toward the limit, because the machine may be offline.
    ///
    /// # Errors
    /// See [`FetchError`].
    pub async fn fetch(&mut self, name: &str, limits: Limits) -> Result<Vec<u8>, FetchError> {
        let unavailable =
            |cause: &str| FetchError::Unavailable { cause: cause.to_owned(), retry_after: None };
        // Each catch-up begins with the index, and may be on another network than the last one.
        if name == INDEX {
            self.pace = Pace::FIRST;
        }
        let (mut file, mut spent) = (Vec::new(), Duration::ZERO);
        while spent < limits.time {
            let range = Range { name: name.to_owned(), offset: file.len() as u64, len: self.pace.len };
            let Downloaded { chunk, took } =
                self.node.download(range).await.ok_or_else(|| unavailable("the node has stopped"))?;
            let (bytes, is_last) = match chunk {
                Chunk::Content { bytes, is_last } => (bytes, is_last),
                Chunk::NotFound if name == INDEX => {
                    return Err(FetchError::NotFound("it keeps no history".to_owned()));
                }
                Chunk::NotFound => return Err(FetchError::NotFound("no such file".to_owned())),
                Chunk::Unavailable => return Err(unavailable("it does not answer, or cannot read its disk")),
            };
            if (file.len() + bytes.len()) as u64 > limits.bytes {
                return Err(FetchError::TooLarge(limits.bytes));
            }
            file.extend_from_slice(&bytes);
            self.pace.adapt(took, is_last);
            if is_last {
                return Ok(file);
            }
            spent += took;
        }
        Err(unavailable("it is too slow"))
    }
}

impl Pace {
    const FIRST: Self = Self { len: CHUNK_BYTES_MIN, fastest: Duration::MAX };

    /// The last chunk of a file may be short, so it does not show that the link has room.
    fn adapt(&mut self, took: Duration, is_last: bool) {
        self.fastest = self.fastest.min(took);
        let delay = took.saturating_sub(self.fastest);
        if delay > DELAY_MAX {
            self.len = (self.len / 2).max(CHUNK_BYTES_MIN);
        } else if delay < DELAY_MAX / 2 && !is_last {
            self.len = (self.len * 2).min(CHUNK_BYTES_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_occupies_a_link_briefly_and_a_fast_one_gets_the_largest() {
        for (kbit, latency_ms, settled) in
            [(128, 20, 4 << 10), (2_000, 600, 32 << 10), (100_000, 300, 128 << 10)]
        {
            let mut pace = Pace::FIRST;
            for _ in 0..50 {
                let occupied = Duration::from_millis(u64::from(pace.len) * 8 / kbit);
                assert!(occupied < Duration::from_millis(300), "{occupied:?} at {kbit} kbit/s");
                pace.adapt(occupied + Duration::from_millis(latency_ms), false);
            }
            assert_eq!(pace.len, settled, "at {kbit} kbit/s");
        }
    }
}
