//! Turns a reader node's live records and its archives into one stream, in which every record comes once and in order, or
//! is reported as missing.
//!
//! ```text
//! reader node ──▶ Feed ──▶ CatchUp ──▶ Item ──▶ the application, which saves Positions or runs a Writer
//!                   │         ▲  ▲
//!                   └─▶ Queue ┘  archives
//! ```
//!
//! A member gives the stream to its [`conversation`].
//!
//! Time, downloads and files come from [`Io`] and [`Store`], so production and the simulator run the same code.
#![forbid(unsafe_code)]

mod archives;
mod bookmark;
mod catch_up;
pub mod conversation;
mod download;
mod feed;
mod io;
pub mod layout;
mod node_archive;
mod position;
mod queue;
mod trust;
mod verification;
mod writer;

pub use self::bookmark::Bookmark;
use self::catch_up::OperatorPins;
pub use self::catch_up::{ARCHIVE_WAIT, CatchUp, MemberStart, Notice, OpenGap, Settings};
pub use self::download::Downloader;
pub use self::feed::Feed;
pub use self::io::{Delivered, FetchError, Gap, Io, Item, Limits};
pub use self::node_archive::NodeArchive;
pub use self::position::{NoPosition, Position, Positions, Saved};
pub use self::queue::Queue;
pub use self::verification::{Summary, Verdict, Verification};
pub use self::writer::{Catalog, Retention, Space, Store, Writer};

#[cfg(test)]
mod tests;
