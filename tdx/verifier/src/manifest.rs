//! The release manifest: the list of admitted images, signed by a release key. Without the signature, each operator
//! could make their own node admit any image.
//!
//! The file is JSON. The signature covers the values rather than the text, so it survives reformatting.
//! `docs/protocol.md` lists the signed fields in order.

use core::fmt;
use core::str::FromStr;

use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::types::id::Digest;

use crate::date::Date;
use crate::measurement::{Measurement, Platform};
use crate::refused::{Reason, Refused};
use crate::tcb::Status;

/// The size limit of a manifest file.
pub const MANIFEST_BYTES_MAX: usize = 256 << 10;

/// The maximum number of entries in each list.
const ENTRIES_MAX: usize = 1_000;
/// The maximum length of a label or an advisory id, in bytes.
const LABEL_BYTES_MAX: usize = 100;
/// The newest version of the file. Version 2 adds `rtmr0` and `grace_until`; see [`Manifest::format`].
pub const FORMAT: u32 = 2;

/// The images and platform states that a release key admits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// Increases with each manifest that a key signs. To prevent rollback, a node that has seen one number refuses
    /// lower ones.
    pub number: u64,
    /// When it was written. A clock that shows an earlier time is rejected.
    pub issued: Date,
    /// The admitted images. An empty list admits no guest.
    pub releases: Vec<Release>,
    /// The admitted machines, or `None` to admit any. An empty list admits none.
    pub platforms: Option<Vec<Platform>>,
    /// The lowest accepted TCB evaluation data number of collateral.
    pub evaluation_number_min: u32,
    /// The accepted TCB statuses.
    pub accepted_statuses: Vec<Status>,
    /// The ids of the Intel security advisories that a platform may be affected by.
    pub accepted_advisories: Vec<String>,
    /// For how many days after its TCB date an outdated level is admitted, provided that its status is accepted.
    pub grace_days: u16,
    /// The last moment at which an outdated level with an accepted status is admitted. It replaces `grace_days`,
    /// which counts from a date that is often over a year old when Intel supersedes the level.
    pub grace_until: Option<Date>,
}

/// An image and the period in which it is admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// A human-readable name.
    pub label: String,
    /// The measurement of the firmware and of anything that it commits to.
    pub mr_td: Measurement,
    /// The accepted values of RTMR0, if it is pinned. RTMR0 covers the firmware's variables and the virtual machine
    /// (memory layout, ACPI tables), so it differs by image, QEMU version and machine size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rtmr0: Option<Vec<Measurement>>,
    /// The measurement of the kernel, if it is pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rtmr1: Option<Measurement>,
    /// The measurement of the command line and initrd, if it is pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rtmr2: Option<Measurement>,
    /// The first moment at which it is admitted.
    pub not_before: Date,
    /// The last moment at which it is admitted.
    pub not_after: Date,
}

impl Release {
    /// A release that pins only MR_TD.
    #[must_use]
    pub const fn new(label: String, mr_td: Measurement, not_before: Date, not_after: Date) -> Self {
        Self { label, mr_td, rtmr0: None, rtmr1: None, rtmr2: None, not_before, not_after }
    }
}

/// The one field that every version of the file has.
#[derive(Deserialize)]
struct Header {
    format: u32,
}

/// The JSON form of a manifest and its signature.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with the fields of a manifest")]
struct File {
    format: u32,
    number: u64,
    issued: Date,
    releases: Vec<Release>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    platforms: Option<Vec<Platform>>,
    evaluation_number_min: u32,
    accepted_statuses: Vec<Status>,
    accepted_advisories: Vec<String>,
    grace_days: u16,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grace_until: Option<Date>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signed_by: Option<ReleaseKey>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
}

impl Manifest {
    /// An empty manifest, which admits no guest until releases and accepted statuses are added.
    #[must_use]
    pub const fn new(number: u64, issued: Date) -> Self {
        Self {
            number,
            issued,
            releases: Vec::new(),
            platforms: None,
            evaluation_number_min: 0,
            accepted_statuses: Vec::new(),
            accepted_advisories: Vec::new(),
            grace_days: 0,
            grace_until: None,
        }
    }

    /// The version in which it is written and signed: the oldest one that has all its fields, so that older nodes
    /// read every manifest that they can enforce.
    #[must_use]
    pub fn format(&self) -> u32 {
        let pins_rtmr0 = self.releases.iter().any(|release| release.rtmr0.is_some());
        if pins_rtmr0 || self.grace_until.is_some() { 2 } else { 1 }
    }

    /// The digest that the release key signs.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self {
            number,
            issued,
            releases,
            platforms,
            evaluation_number_min,
            accepted_statuses,
            accepted_advisories,
            grace_days,
            grace_until,
        } = self;
        let mut fields = Fields::new(Context::ReleaseManifest);
        fields.u64(*number).u64(issued.0).count(releases.len());
        for Release { label, mr_td, rtmr0: _, rtmr1, rtmr2, not_before, not_after } in releases {
            fields.vector(label.as_bytes()).vector(&mr_td.0);
            for register in [rtmr1, rtmr2] {
                match register {
                    None => fields.byte(0),
                    Some(register) => fields.byte(1).vector(&register.0),
                };
            }
            fields.u64(not_before.0).u64(not_after.0);
        }
        match platforms {
            None => {
                fields.byte(0);
            }
            Some(platforms) => {
                fields.byte(1).count(platforms.len());
                for platform in platforms {
                    fields.vector(&platform.0);
                }
            }
        }
        fields.u32(*evaluation_number_min).count(accepted_statuses.len());
        for status in accepted_statuses {
            fields.byte(status.code());
        }
        fields.count(accepted_advisories.len());
        for id in accepted_advisories {
            fields.vector(id.as_bytes());
        }
        fields.u32(u32::from(*grace_days));
        if self.format() == 1 {
            return fields.digest();
        }
        // The fields above determine their own length, so no manifest of version 1 has these bytes.
        fields.u32(self.format());
        for release in releases {
            match &release.rtmr0 {
                None => fields.byte(0),
                Some(values) => {
                    let list = fields.byte(1).count(values.len());
                    values.iter().fold(list, |list, value| list.vector(&value.0))
                }
            };
        }
        match grace_until {
            None => fields.byte(0),
            Some(date) => fields.byte(1).u64(date.0),
        };
        fields.digest()
    }

    /// Validates and signs the manifest.
    ///
    /// # Errors
    /// If the manifest is invalid, in which case nodes would refuse to load it.
    pub fn sign(self, secret: &ReleaseSecret) -> Result<SignedManifest, ManifestError> {
        self.check()?;
        let signature = secret.0.sign(&self.digest().0).to_bytes();
        Ok(SignedManifest { manifest: self, signed: Some((secret.public(), signature)) })
    }

    /// Checks the rules that the types do not enforce.
    fn check(&self) -> Result<(), ManifestError> {
        let fail = |text: String| Err(ManifestError(text));
        let lists = [
            ("releases", self.releases.len()),
            ("platforms", self.platforms.as_ref().map_or(0, Vec::len)),
            ("accepted_statuses", self.accepted_statuses.len()),
            ("accepted_advisories", self.accepted_advisories.len()),
        ];
        if let Some((name, len)) = lists.iter().find(|(_, len)| *len > ENTRIES_MAX) {
            return fail(format!("{name} has {len} entries; the maximum is {ENTRIES_MAX}"));
        }
        for (place, release) in self.releases.iter().enumerate() {
            let Release { label, mr_td, rtmr0, rtmr1, rtmr2, not_before, not_after } = release;
            let name = format!("release {} ({})", place + 1, label.escape_debug());
            if !is_label(label) {
                return fail(format!(
                    "{name}: a label must have 1 to {LABEL_BYTES_MAX} bytes, all of them visible characters"
                ));
            }
            if rtmr0.as_ref().is_some_and(|values| !(1..=ENTRIES_MAX).contains(&values.len())) {
                return fail(format!(
                    "{name}: rtmr0 must list 1 to {ENTRIES_MAX} values; omit it to accept any value"
                ));
            }
            if rtmr0.iter().flatten().chain(rtmr1).chain(rtmr2).chain([mr_td]).any(Measurement::is_zero) {
                return fail(format!("{name}: a register of zeros means that nothing was measured"));
            }
            if not_before >= not_after {
                return fail(format!(
                    "{name}: it ends at {not_after}, which is not after its start at {not_before}"
                ));
            }
            let same = |other: &&Release| (other.mr_td, other.rtmr1, other.rtmr2) == (*mr_td, *rtmr1, *rtmr2);
            if let Some(twin) = self.releases[..place].iter().find(same) {
                return fail(format!("{name}: the same measurements as {}", twin.label.escape_debug()));
            }
        }
        if let Some(id) = self.accepted_advisories.iter().find(|id| !is_label(id)) {
            return fail(format!("accepted_advisories: {:?} is not an advisory id", id));
        }
        if self.accepted_statuses.contains(&Status::Revoked) {
            return fail("accepted_statuses: Revoked cannot be accepted".to_owned());
        }
        let grace = match (self.grace_days, self.grace_until) {
            (0, None) => return Ok(()),
            (0, Some(_)) => "grace_until",
            (_, None) => "grace_days",
            (_, Some(_)) => return fail("grace_until replaces grace_days: set grace_days to 0".to_owned()),
        };
        if !self.accepted_statuses.iter().any(|status| status.is_out_of_date()) {
            return fail(format!("{grace}: has no effect unless accepted_statuses includes OutOfDate"));
        }
        Ok(())
    }
}

fn is_label(text: &str) -> bool {
    let seen = |c: char| !c.is_control() && !c.is_whitespace() || c == ' ';
    !text.is_empty() && text.len() <= LABEL_BYTES_MAX && text.trim() == text && text.chars().all(seen)
}

/// A manifest with an optional, unverified signature. [`crate::policy::Policy::new`] verifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedManifest {
    manifest: Manifest,
    signed: Option<(ReleaseKey, [u8; 64])>,
}

impl SignedManifest {
    /// Parses and validates a manifest file, without verifying its signature.
    ///
    /// # Errors
    /// If the text is not a valid manifest. The error says where, and what was expected.
    pub fn from_json(text: &str) -> Result<Self, ManifestError> {
        if text.len() > MANIFEST_BYTES_MAX {
            return Err(ManifestError(format!("{} bytes exceed {MANIFEST_BYTES_MAX}", text.len())));
        }
        // First, so that a newer file is refused for its version and not for its fields.
        if let Ok(Header { format }) = serde_json::from_str(text)
            && !(1..=FORMAT).contains(&format)
        {
            return Err(ManifestError(format!("it has format {format}; this version reads 1 to {FORMAT}")));
        }
        // Either version may have any field: drafts are edited by hand, and the signature covers the fields.
        let file: File = serde_json::from_str(text).map_err(|reason| ManifestError(reason.to_string()))?;
        let signed = match (file.signed_by, file.signature) {
            (None, None) => None,
            (Some(key), Some(digits)) => {
                let mut signature = [0; 64];
                hex::decode_to_slice(&digits, &mut signature)
                    .map_err(|_| ManifestError("signature: expected 128 hexadecimal digits".to_owned()))?;
                Some((key, signature))
            }
            (Some(_), None) | (None, Some(_)) => {
                return Err(ManifestError(
                    "signed_by and signature must both be present or both be absent".to_owned(),
                ));
            }
        };
        let manifest = Manifest {
            number: file.number,
            issued: file.issued,
            releases: file.releases,
            platforms: file.platforms,
            evaluation_number_min: file.evaluation_number_min,
            accepted_statuses: file.accepted_statuses,
            accepted_advisories: file.accepted_advisories,
            grace_days: file.grace_days,
            grace_until: file.grace_until,
        };
        manifest.check()?;
        Ok(Self { manifest, signed })
    }

    /// The contents of the manifest file, with a trailing newline.
    #[must_use]
    pub fn to_json(&self) -> String {
        let Manifest {
            number,
            issued,
            releases,
            platforms,
            evaluation_number_min,
            accepted_statuses,
            accepted_advisories,
            grace_days,
            grace_until,
        } = self.manifest.clone();
        let file = File {
            format: self.manifest.format(),
            number,
            issued,
            releases,
            platforms,
            evaluation_number_min,
            accepted_statuses,
            accepted_advisories,
            grace_days,
            grace_until,
            signed_by: self.signed.map(|(key, _)| key),
            signature: self.signed.map(|(_, signature)| hex::encode(signature)),
        };
        let text = serde_json::to_string_pretty(&file).expect("failed to encode the manifest as JSON");
        text + "\n"
    }

    /// The contents, without verifying the signature.
    #[must_use]
    pub const fn unproven(&self) -> &Manifest {
        &self.manifest
    }

    /// The key that the file names as its signer. This is unverified.
    #[must_use]
    pub fn signed_by(&self) -> Option<ReleaseKey> {
        self.signed.map(|(key, _)| key)
    }

    /// Verifies that `key` signed the manifest, and returns the contents.
    ///
    /// # Errors
    /// If the manifest is unsigned, signed by another key, or altered.
    pub fn open(self, key: &ReleaseKey) -> Result<Manifest, Refused> {
        let Some((signer, signature)) = self.signed else {
            return Err(Refused::new(
                Reason::ManifestUnsigned,
                "no signature",
                format_args!("a signature by {key}"),
            ));
        };
        if signer != *key {
            return Err(Refused::new(Reason::ManifestKey, format_args!("signed by {signer}"), key));
        }
        let digest = self.manifest.digest();
        let verified = VerifyingKey::from_bytes(&key.0)
            .is_ok_and(|key| key.verify_strict(&digest.0, &Signature::from_bytes(&signature)).is_ok());
        if !verified {
            let need = format_args!("one by {key} over {digest}");
            return Err(Refused::new(Reason::ManifestSignature, "a signature over different data", need));
        }
        Ok(self.manifest)
    }
}

impl FromStr for SignedManifest {
    type Err = ManifestError;

    fn from_str(text: &str) -> Result<Self, ManifestError> {
        Self::from_json(text)
    }
}

impl From<Manifest> for SignedManifest {
    fn from(manifest: Manifest) -> Self {
        Self { manifest, signed: None }
    }
}

/// The Ed25519 public key that signs manifests. A verifying node has it in its configuration, which is part of the
/// measured image.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ReleaseKey(pub [u8; 32]);

impl FromStr for ReleaseKey {
    type Err = ManifestError;

    fn from_str(text: &str) -> Result<Self, ManifestError> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes)
            .map_err(|_| ManifestError("a release key has 64 hexadecimal digits".to_owned()))?;
        Ok(Self(bytes))
    }
}

impl fmt::Display for ReleaseKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for ReleaseKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReleaseKey({self})")
    }
}

impl Serialize for ReleaseKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ReleaseKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// The secret key that signs manifests.
#[derive(Clone)]
pub struct ReleaseSecret(SigningKey);

impl ReleaseSecret {
    /// Derives the key from a secret, uniformly random seed.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// The corresponding public key.
    #[must_use]
    pub fn public(&self) -> ReleaseKey {
        ReleaseKey(self.0.verifying_key().to_bytes())
    }
}

impl fmt::Debug for ReleaseSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReleaseSecret(..)")
    }
}

/// Why a manifest or a release key is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("read the manifest: {0}")]
pub struct ManifestError(String);
