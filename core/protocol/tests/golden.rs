//! Golden conversations: readable transcripts of a state machine's inputs and effects.
//!
//! A file is a list of blocks, separated by empty lines. A block has prose (`# …`), inputs (`<time> <what>`), `----`,
//! and then the machine's effects and its next deadline. `UPDATE=1 cargo test golden::` rewrites the files from the
//! machines' behavior, so that the diff can be reviewed.
//!
//! Each role has a folder of its name, and a [`runner::Stage`] that interprets its input lines.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod aggregator;
mod client;
mod reader;
mod runner;
mod server;
mod words;

#[test]
fn aggregator_conversations_are_as_written() {
    runner::check("aggregator", aggregator::Stage::new);
}

#[test]
fn client_conversations_are_as_written() {
    runner::check("client", client::Stage::new);
}

#[test]
fn reader_conversations_are_as_written() {
    runner::check("reader", reader::Stage::new);
}

#[test]
fn server_conversations_are_as_written() {
    runner::check("server", server::Stage::new);
}
