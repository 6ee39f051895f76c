//! Reads a node's `/status` page: finds servers in it, lists the causes of a stall, and waits for a condition.

use std::time::Duration;

use serde_json::Value;
use zipnet_link::config::parse_peer_address;
use zipnet_link::status::ServerStatus;

use super::Target;
use crate::error::{CliError, Context as _, bail};

/// The interval at which a node's status is polled.
pub const POLL: Duration = Duration::from_millis(200);

/// Waits until the status of a running node meets a condition.
pub async fn until(
    target: &Target,
    within: Duration,
    what: &str,
    is_met: impl Fn(&Value) -> bool,
) -> Result<(), CliError> {
    let host = &target.host;
    let deadline = host.now().after(within);
    loop {
        let status: Value = target.page("/status").await?;
        if is_met(&status) {
            return Ok(());
        }
        if host.now() >= deadline {
            bail!("timed out after {} waiting for {what}: {}", seconds(within), causes(&status));
        }
        host.sleep(POLL).await;
    }
}

/// A duration as `5 s` or `500 ms`.
pub fn seconds(duration: Duration) -> String {
    if duration.subsec_millis() == 0 {
        format!("{} s", duration.as_secs())
    } else {
        format!("{} ms", duration.as_millis())
    }
}

/// Why a node is not ready.
pub fn causes(page: &Value) -> String {
    let causes = page["causes"].as_array().into_iter().flatten();
    let causes: Vec<_> = causes.filter_map(|cause| cause["text"].as_str()).collect();
    if causes.is_empty() { "the node reports no cause".to_owned() } else { causes.join("; ") }
}

/// The full peer id of a server, given that id or a prefix of one that the status lists.
///
/// # Errors
/// If no server or several servers have the prefix.
pub fn server(status: &Value, written: &str) -> Result<String, CliError> {
    if let Ok(named) = parse_peer_address(written) {
        return Ok(named.peer.to_string());
    }
    let written = written.trim_start_matches("server-");
    let members = members_of(status)?;
    let fits: Vec<_> = members.iter().filter(|member| member.peer.starts_with(written)).collect();
    match fits.as_slice() {
        [one] => Ok(one.peer.clone()),
        [] => {
            let known: Vec<_> = members.iter().map(|member| member.server.as_str()).collect();
            Err(format!(
                "no server of the committee has a peer id that begins with {written}; known servers: {}",
                known.join(", ")
            )
            .into())
        }
        several => Err(format!(
            "{} servers have a peer id that begins with {written}: give more digits",
            several.len()
        )
        .into()),
    }
}

/// A field of one server in a status page. It is empty if the page does not list that server.
pub fn field<'a>(status: &'a Value, peer: &Value, name: &str) -> &'a str {
    let mut servers = status["servers"].as_array().into_iter().flatten();
    servers
        .find(|server| server["peer"] == *peer)
        .and_then(|server| server[name].as_str())
        .unwrap_or_default()
}

/// The servers that a status page lists.
pub fn members_of(page: &Value) -> Result<Vec<ServerStatus>, CliError> {
    serde_json::from_value(page["servers"].clone()).context("failed to read the answer of the node")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_named_by_the_beginning_of_their_peer_id() {
        let member = |peer: &str| {
            serde_json::json!({ "server": &peer[..10], "peer": peer, "leader": false, "vote": "voter",
                                "standing": "registered", "linked": true, "in_roster": true })
        };
        let (one, other) = ("ab".repeat(32), "ac".repeat(32));
        let status = serde_json::json!({ "servers": [member(&one), member(&other)] });
        assert_eq!(server(&status, "ab").as_deref(), Ok(one.as_str()));
        assert_eq!(server(&status, &format!("server-{}", &other[..10])).as_deref(), Ok(other.as_str()));
        assert!(server(&status, "a").expect_err("two").to_string().contains("give more digits"));
        assert!(
            server(&status, "ff")
                .expect_err("none")
                .to_string()
                .contains("known servers: ababababab, acacacacac")
        );
        assert_eq!(server(&status, &"ff".repeat(32)).as_deref(), Ok("ff".repeat(32).as_str()));
    }
}
