//! The format of a backup: a node's own address and its address book.
//!
//! A backup omits the Raft vote and log, because a server that forgets a vote can break its committee's agreement. With
//! the addresses, a server on a new disk finds its peers. It then joins as a new member, and gets the log from them.

use serde::{Deserialize, Serialize};
use zipnet_link::config::parse_peer_address;
use zipnet_operator::error::{CliError, Context as _, bail};

use crate::files;

/// The version of the format.
pub(super) const FORMAT: u32 = zipnet_facts::formats::BACKUP.version;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Backup {
    /// The version of the format.
    pub(super) zipnet_backup: u32,
    /// The node's own `--bootstrap` entry, or `None` if it has never run.
    pub(super) node: Option<String>,
    /// The port that the system chose.
    pub(super) port: Option<u16>,
    /// The address book: `<peer id>@<host:port>` each.
    pub(super) peers: Vec<String>,
}

impl Backup {
    pub(super) fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("it is plain data") + "\n"
    }
}

/// Parses and validates a backup.
pub(super) fn read(text: &str) -> Result<Backup, CliError> {
    let backup: Backup = serde_json::from_str(text)
        .map_err(|reason| files::json_mistake(&reason))
        .context("it is not a node backup")?;
    if backup.zipnet_backup != FORMAT {
        bail!("its format is {}, and only {FORMAT} is known", backup.zipnet_backup);
    }
    match backup.peers.iter().find_map(|line| parse_peer_address(line).err()) {
        Some(reason) => Err(format!("a peer in it cannot be read: expected {reason}").into()),
        None => Ok(backup),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_backup_is_refused_with_the_reason() {
        let peer = "ab".repeat(32);
        let good = format!("{{\"zipnet_backup\":1,\"node\":null,\"port\":4000,\"peers\":[\"{peer}@a:1\"]}}");
        assert_eq!(read(&good).unwrap().port, Some(4000));
        let table = [
            (good.replace(":1,", ":2,"), "its format is 2, and only 1 is known"),
            (good.replace("@a:1", "@nowhere"), "a peer in it cannot be read"),
            (good.replace("port", "vote"), "it is not a node backup"),
            (good.replace("4000", "400000"), "it is not a node backup"),
            (String::new(), "it is not a node backup"),
            (
                good.replace("4000", "\"s3cret\""),
                "it is not a node backup: line 1: a missing, unknown or invalid field",
            ),
        ];
        for (text, reason) in table {
            let refused = read(&text).expect_err(reason).to_string();
            assert!(refused.starts_with(reason) && !refused.contains("s3cret"), "{refused}");
        }
    }
}
