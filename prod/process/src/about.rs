//! The output of `build-info`: the versions and formats of a binary, which decide whether two can serve one instance.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zipnet_facts::formats::{self, Format};
use zipnet_link::config::Build;

const _: () = assert!(formats::MANIFEST.version == zipnet_tdx::manifest::FORMAT);

/// The versions and formats of a binary. The field names are an interface: `zipnet compat` reads those of other builds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The package version.
    pub version: String,
    /// The version of the message encoding.
    pub wire_version: u8,
    /// The version of the committee's replicated state machine.
    pub machine_version: u32,
    /// The round parameters that apply unless settings or a descriptor choose others.
    pub params: Params,
    /// The digest that identifies the committee's state machine with those parameters.
    pub machine_signature: String,
    /// The commit that it was built from, if known. Uncommitted changes are not reflected.
    #[serde(default)]
    pub commit: Option<String>,
    /// The version of each format that it writes, by name. Empty up to release 8f9bb1c.
    #[serde(default)]
    pub formats: BTreeMap<String, u32>,
    /// The oldest version that it reads, for each format of which it also reads older versions.
    #[serde(default)]
    pub oldest_formats: BTreeMap<String, u32>,
}

/// The round parameters of the slot layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Params {
    /// The number of slots in a vector.
    pub num_slots: u32,
    /// The size of a slot, including its tag.
    pub slot_bytes: usize,
    /// The size of a slot's tag, in bytes.
    pub tag_len: usize,
}

impl About {
    /// The version with the beginning of the commit, like `0.1.0+8f9bb1c`.
    pub(crate) fn short(&self) -> String {
        let commit =
            self.commit.iter().map(|commit| format!("+{}", commit.chars().take(7).collect::<String>()));
        [self.version.clone()].into_iter().chain(commit).collect()
    }

    /// Describes the running binary.
    #[must_use]
    pub fn this() -> Self {
        Self::of(&Build::CURRENT)
    }

    fn of(build: &Build) -> Self {
        let Build { params, wire_version, machine_version } = *build;
        let all = || formats::NETWORK.iter().chain(formats::STORED);
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            wire_version,
            machine_version,
            params: Params {
                num_slots: params.num_slots(),
                slot_bytes: params.slot_bytes(),
                tag_len: params.tag_len(),
            },
            machine_signature: build.signature().to_string(),
            commit: Some(env!("BUILD_COMMIT")).filter(|commit| !commit.is_empty()).map(str::to_owned),
            formats: all().map(|format| (format.name.to_owned(), format.version)).collect(),
            oldest_formats: all()
                .filter(|format| format.oldest < format.version)
                .map(|format| (format.name.to_owned(), format.oldest))
                .collect(),
        }
    }

    /// The version of a format that it writes.
    #[must_use]
    pub fn version_of(&self, format: Format<'_>) -> Option<u32> {
        self.formats.get(format.name).copied()
    }

    /// Whether it reads this version of a format.
    #[must_use]
    pub fn reads(&self, name: &str, version: u32) -> bool {
        let Some(newest) = self.formats.get(name) else { return false };
        (self.oldest_formats.get(name).unwrap_or(newest)..=newest).contains(&&version)
    }

    /// The differences that change the group id, so that the two binaries cannot serve the same log. Empty for a patch.
    #[must_use]
    pub fn boundaries(&self, other: &Self) -> Vec<String> {
        let mut crossed = Vec::new();
        if self.wire_version != other.wire_version {
            crossed.push(format!("wire format: {} and {}", self.wire_version, other.wire_version));
        }
        if self.params != other.params {
            crossed.push(format!("round parameters: {} and {}", self.params, other.params));
        }
        if self.machine_version != other.machine_version {
            crossed.push(format!("machine version: {} and {}", self.machine_version, other.machine_version));
        }
        if crossed.is_empty() && self.machine_signature != other.machine_signature {
            crossed.push(format!(
                "machine signature: {} and {}",
                self.machine_signature, other.machine_signature
            ));
        }
        crossed
    }
}

impl core::fmt::Display for Params {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "num_slots={} slot_bytes={} tag_len={}", self.num_slots, self.slot_bytes, self.tag_len)
    }
}

impl core::fmt::Display for About {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        writeln!(f, "{:<18}{}", "version", self.version)?;
        writeln!(f, "{:<18}{}", "commit", self.commit.as_deref().unwrap_or("unknown"))?;
        writeln!(f, "{:<18}{}", "wire version", self.wire_version)?;
        writeln!(f, "{:<18}{}", "machine version", self.machine_version)?;
        writeln!(f, "{:<18}{} (defaults)", "parameters", self.params)?;
        writeln!(f, "{:<18}{}", "machine signature", self.machine_signature)?;
        writeln!(f, "formats")?;
        for (name, version) in &self.formats {
            let oldest = self.oldest_formats.get(name).unwrap_or(version);
            writeln!(f, "  {}", Format { name, version: *version, oldest: *oldest })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::params::RoundParams;

    use super::*;

    #[test]
    fn each_boundary_is_named() {
        let this = About::this();
        assert_eq!(
            this.boundaries(&About { version: "9.9.9".to_owned(), ..this.clone() }),
            Vec::<String>::new()
        );
        let params = RoundParams::new(128, 256, 16).unwrap();
        let table = [
            (Build { wire_version: 2, ..Build::CURRENT }, "wire format: 1 and 2"),
            (Build { machine_version: 2, ..Build::CURRENT }, "machine version: 1 and 2"),
            (
                Build { params, ..Build::CURRENT },
                "round parameters: num_slots=64 slot_bytes=256 tag_len=16 and num_slots=128 slot_bytes=256 tag_len=16",
            ),
        ];
        for (build, expected) in table {
            assert_eq!(this.boundaries(&About::of(&build)), [expected]);
        }
        let drifted = About { machine_signature: "00".to_owned(), ..this.clone() };
        assert_eq!(this.boundaries(&drifted).len(), 1);
    }
}
