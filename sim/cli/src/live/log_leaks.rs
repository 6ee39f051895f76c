//! Checks that no log line contains a secret or a payload.

use std::collections::{BTreeSet, VecDeque};

/// The name of the property in results.
pub(super) const PROPERTY: &str = "discretion";

/// The statement of the property in reports.
pub(super) const SENTENCE: &str = "No log line contains a secret or a payload.";

/// How many of the newest payloads are searched for: log lines concern current events, not old ones.
const PAYLOADS_KEPT: usize = 64;

/// The shortest text that is unlikely to appear in a line by chance.
const LEN_MIN: usize = 8;

/// The strings that no log line may contain.
#[derive(Debug, Default)]
pub(super) struct LogLeakCheck {
    /// Kept for the whole run.
    secrets: BTreeSet<String>,
    /// As text and in hexadecimal.
    payloads: VecDeque<String>,
}

impl LogLeakCheck {
    /// Forbids this secret in all later lines.
    pub(super) fn keep_secret(&mut self, secret: &str) {
        if secret.len() >= LEN_MIN {
            self.secrets.insert(secret.to_owned());
        }
    }

    /// Forbids this payload, and its beginning in hexadecimal, in later lines.
    pub(super) fn keep_private(&mut self, payload: &[u8]) {
        if payload.len() < LEN_MIN {
            return;
        }
        if let Ok(text) = str::from_utf8(payload) {
            self.payloads.push_back(text.to_owned());
        }
        self.payloads.push_back(hex::encode(&payload[..payload.len().min(16)]));
        while self.payloads.len() > PAYLOADS_KEPT {
            self.payloads.pop_front();
        }
    }

    /// What a line leaks, if anything.
    pub(super) fn breach(&self, line: &str) -> Option<&'static str> {
        if self.secrets.iter().any(|secret| line.contains(secret.as_str())) {
            Some("a secret")
        } else if self.payloads.iter().any(|payload| line.contains(payload.as_str())) {
            Some("a payload")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_with_a_secret_or_a_payload_is_noticed() {
        let mut log_leaks = LogLeakCheck::default();
        let secret = "5ec2e7".repeat(10);
        log_leaks.keep_secret(&secret);
        log_leaks.keep_private(b"hello from nobody");
        log_leaks.keep_private(b"hi");
        assert_eq!(log_leaks.breach("nothing is wrong, says high society"), None);
        assert_eq!(log_leaks.breach(&format!("the secret {secret}")), Some("a secret"));
        for line in ["thread panicked: hello from nobody", "68656c6c6f2066726f6d206e6f626f64"] {
            assert_eq!(log_leaks.breach(line), Some("a payload"));
        }
    }
}
