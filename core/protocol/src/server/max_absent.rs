//! The setting `ZIPNET_MAX_ABSENT`, from which a server derives its participant floor.

use core::fmt;
use core::str::FromStr;

/// How many of a server's listed clients a round may lack. It is written as a number (`3`) or a share (`20%`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxAbsent {
    /// A number of clients.
    Clients(u32),
    /// A share of the list, below 100. The number of clients is rounded down.
    Percent(u8),
}

impl MaxAbsent {
    /// How many of `listed` clients may be absent. It is at most `listed`.
    #[must_use]
    pub fn of(self, listed: u32) -> u32 {
        let absent = match self {
            Self::Clients(clients) => clients,
            Self::Percent(percent) => {
                u32::try_from(u64::from(listed).saturating_mul(percent.into()) / 100).unwrap_or(listed)
            }
        };
        absent.min(listed)
    }

    /// How many of `listed` clients must take part.
    #[must_use]
    pub fn floor(self, listed: u32) -> u32 {
        listed.saturating_sub(self.of(listed))
    }
}

impl FromStr for MaxAbsent {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = match text.strip_suffix('%') {
            Some(share) => share.parse().ok().filter(|percent| *percent < 100).map(Self::Percent),
            None => text.parse().ok().map(Self::Clients),
        };
        parsed.ok_or("expected a number of clients, such as 3, or a share below 100%, such as 20%")
    }
}

impl fmt::Display for MaxAbsent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clients(clients) => write!(f, "{clients}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn a_share_is_rounded_down_and_no_floor_is_negative() {
        let cases =
            [("20%", 4, 4), ("20%", 14, 12), ("99%", u32::MAX, 42_949_673), ("3", 10, 7), ("3", 2, 0)];
        for (text, listed, floor) in cases {
            let parsed: MaxAbsent = text.parse().expect("it is valid");
            assert_eq!((parsed.floor(listed), parsed.to_string().as_str()), (floor, text));
        }
        for text in ["", "%", "100%", "256%", "-1", "1.5%", "20 %", "4294967296"] {
            assert!(text.parse::<MaxAbsent>().is_err(), "{text}");
        }
    }
}
