//! Publishing on a machine that may be slow enough for a round to be abandoned.

use std::path::Path;

use super::{Node, until, zipnet};

/// Publishes a message through the client with this state folder, and returns the round in which it landed.
///
/// If its round is abandoned, the message is published again, as a user would. Any other outcome is a failure.
#[track_caller]
pub(crate) fn assert_lands(state: &Path, message: &str) -> String {
    let tool = |words: &[&str]| zipnet(&[words, &["--state-dir", state.to_str().unwrap()]].concat());
    tool(&["wait", "rounds", "--count", "2", "--within", "2m"]).assert_code(0);
    let ended = until("a round that is not abandoned", || {
        Some(tool(&["publish", "--format", "json", message])).filter(|it| it.json()["outcome"] != "unknown")
    });
    let published = ended.assert_code(0).json();
    assert_eq!(published["outcome"], "landed");
    published["round"].to_string()
}

impl Node {
    /// Like [`assert_lands`], for the message that this client has in `ZIPNET_MESSAGE`.
    #[track_caller]
    pub(crate) fn assert_own_message_lands(&self) -> String {
        let line = self.process().wait_event("published");
        if line.message.contains("message unknown request=0") {
            return assert_lands(&self.folder, &self.variables["ZIPNET_MESSAGE"]);
        }
        assert!(line.message.contains("message landed request=0"), "{}", line.raw);
        line.field("round").unwrap().trim_start_matches('r').to_owned()
    }
}
