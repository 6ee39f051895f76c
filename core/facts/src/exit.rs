//! The exit codes of a node. The numbers are a stable interface: scripts, service units and scenarios branch on them.

use core::fmt;

use serde::{Deserialize, Serialize};

/// Defines the table of exit codes: what each means, and its number.
macro_rules! exit_codes {
    ($($name:ident = $number:literal $sentence:literal,)+) => {
        /// The exit code of a node's process. It is serialized as its number.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(into = "u8", try_from = "u8")]
        pub enum ExitCode {
            $(#[doc = $sentence] $name,)+
        }

        impl ExitCode {
            /// Every code, in ascending order.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// The number with which the process exits.
            #[must_use]
            pub const fn number(self) -> u8 {
                match self {
                    $(Self::$name => $number,)+
                }
            }

            /// The meaning of the code, as help texts and the manual give it.
            #[must_use]
            pub const fn sentence(self) -> &'static str {
                match self {
                    $(Self::$name => $sentence,)+
                }
            }
        }
    };
}

exit_codes! {
    Stopped = 0 "stopped gracefully",
    Failed = 1 "runtime error",
    Usage = 2 "invalid command-line arguments",
    Data = 65 "a file or the state is corrupt, or has an unknown format",
    Broken = 70 "an internal check failed",
    Refused = 77 "the committee refused the node",
    Config = 78 "a setting is invalid, or a required one is missing",
}

impl From<ExitCode> for u8 {
    fn from(code: ExitCode) -> Self {
        code.number()
    }
}

impl TryFrom<u8> for ExitCode {
    type Error = NoExitCode;

    fn try_from(number: u8) -> Result<Self, NoExitCode> {
        Self::ALL.iter().copied().find(|code| code.number() == number).ok_or(NoExitCode(number))
    }
}

impl fmt::Debug for ExitCode {
    /// Prints the number, because operators look codes up by number.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}

impl fmt::Display for ExitCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}

/// The error for a number that is not an exit code of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoExitCode(pub u8);

impl fmt::Display for NoExitCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is not an exit code of a node", self.0)
    }
}

impl core::error::Error for NoExitCode {}

#[cfg(test)]
mod tests {
    use std::format;

    use super::*;

    #[test]
    fn exit_codes_are_those_of_the_documents() {
        let page = include_str!("../../../docs/reference/commands.md");
        let (_, table) = page.split_once("\n## Exit codes\n").expect("the page has the section");
        let rows = table.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| code |"));
        let rows: std::vec::Vec<_> = rows.collect();
        assert_eq!(rows.len(), ExitCode::ALL.len(), "{rows:?}");
        for (code, row) in ExitCode::ALL.iter().zip(rows) {
            assert!(row.starts_with(&format!("| {code} | ")) && row.contains(code.sentence()), "{row}");
            assert_eq!(ExitCode::try_from(code.number()), Ok(*code));
        }
        assert_eq!(ExitCode::try_from(101), Err(NoExitCode(101)), "an uncaught panic");
    }
}
