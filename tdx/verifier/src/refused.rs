//! Why a quote or a manifest is refused: a stable reason name, what was found, what is required, and a remedy.

use core::fmt;

use serde::{Serialize, Serializer};

/// Defines the table of reasons.
macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident = $text:literal, $remedy:literal;)*) => {
        /// The reason for a refusal. The names are a stable interface: they appear in logs, in metrics and in
        /// `docs/reference/attestation.md`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($(#[$doc])* $name,)*
        }

        impl Reason {
            /// Every reason.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The stable kebab-case name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }

            /// What an operator can do about it.
            #[must_use]
            pub const fn remedy(self) -> &'static str {
                match self {
                    $(Self::$name => $remedy,)*
                }
            }
        }
    };
}

reasons! {
    /// The quote exceeds the size limit.
    TooLong = "quote-too-long", "send only the quote, as the platform returns it";
    /// The quote is malformed or has an unsupported format.
    Undecodable = "quote-unreadable",
        "use a quote of version 4 or 5 that includes the certificate chain, as configfs-tsm and Intel's quote service \
         return it";
    /// The quote is not from a TDX trust domain.
    NotTdx = "not-tdx", "generate the quote inside a TDX guest";
    /// The current time precedes the date of a signed document.
    ClockTurnedBack = "clock-turned-back",
        "correct the clock of the verifying machine; if it is correct, a manifest or collateral has a \
         wrong date";
    /// Collateral or a certificate is not valid yet.
    CollateralFromTheFuture = "collateral-from-the-future",
        "correct the clock of the verifying machine; if it is correct, fetch the collateral again";
    /// Collateral or a certificate has expired. There is no grace period.
    CollateralExpired = "collateral-expired",
        "fetch the collateral again and distribute it to every verifying machine; find out why it was not \
         refreshed in time";
    /// No loaded collateral covers this platform type.
    NoCollateral = "no-collateral-for-platform", "fetch collateral for this FMSPC and add it";
    /// The collateral has an invalid signature or is otherwise inconsistent.
    CollateralUnsound = "collateral-unsound", "fetch it again, from Intel or from a cache that you trust";
    /// A certificate or CRL does not chain to the trusted root.
    ForeignRoot = "foreign-root",
        "use the quote and collateral of a real platform; if you already do, the machine is not \
         provisioned with Intel's keys";
    /// A certificate has been revoked.
    CertificateRevoked = "certificate-revoked", "the keys of this machine are no longer trusted: replace the machine";
    /// A signature in the quote is invalid: the quote was altered, or spliced together from several.
    BadSignature = "bad-signature", "generate a new quote; if that is refused too, it is being altered in \
         transit";
    /// The quoting enclave is not Intel's, or is too old.
    QuotingEnclave = "quoting-enclave", "update Intel's quote service (the TD quoting enclave) on the host";
    /// The trust domain is in debug mode, so its host can read its memory.
    DebugTd = "debug-td", "start the guest without the debug attribute";
    /// The host can migrate the trust domain to another machine.
    MigratableTd = "migratable-td", "start the guest without the migratable attribute";
    /// Another attribute weakens the trust domain.
    TdAttributes = "td-attributes",
        "start the guest with sept-ve-disable, and without profiling, service TDs or undefined attributes";
    /// The TDX module is not Intel's, or is older than anything that Intel lists.
    TdxModule = "tdx-module", "update the TDX module on the host, and restart the guest";
    /// The platform is below every TCB level that Intel lists.
    BelowEveryLevel = "tcb-below-every-level", "update BIOS, microcode and TDX module of the host";
    /// Intel has revoked the platform's TCB level.
    TcbRevoked = "tcb-revoked", "update BIOS, microcode and TDX module of the host, and have it provisioned again";
    /// Verification failed for a reason that has no name of its own.
    NotVerified = "not-verified", "read the reported error; generate a new quote and fetch new collateral";
    /// The quote is bound to another process.
    ReportData = "report-data",
        "generate the quote in the process that presents it; if you did, the peer is presenting another \
         process's quote";
    /// The manifest lists no release with this MR_TD.
    UnknownMeasurement = "measurement-unknown",
        "run a released image, or release this one: add it to the manifest, sign it, and distribute it to every node";
    /// The manifest pins a register in which nothing was measured.
    RegisterAbsent = "register-absent",
        "boot the image so that the kernel and its command line are measured; clouds that do not measure them cannot \
         run it";
    /// A register differs from the value that the manifest pins.
    RegisterDiffers = "register-differs",
        "boot the released kernel, initrd and command line with this firmware; for RTMR0, use a listed QEMU version \
         and machine configuration, or add the value with `zipnet-tdx manifest new --rtmr0`";
    /// The release's validity period has not started.
    NotYet = "release-not-yet", "run the image that the manifest admits today, or sign an earlier start date";
    /// The release's validity period has ended.
    Retired = "release-retired", "roll this machine to a release that the manifest admits";
    /// The collateral predates a TCB recovery that the manifest requires.
    EvaluationNumber = "evaluation-number", "fetch newer collateral; with `update=early` if the standard one has a lower number";
    /// The manifest does not accept the platform's TCB status.
    TcbStatus = "tcb-status", "update the outdated component; `zipnet-tdx tcb-status` names it";
    /// The platform is out of date, and the manifest's grace period has ended.
    GraceOver = "grace-over", "update the outdated component; `zipnet-tdx tcb-status` names it";
    /// The platform is affected by a security advisory that the manifest does not accept.
    Advisory = "advisory", "follow the advisory, or accept it by name in the manifest";
    /// The manifest does not list this machine.
    PlatformNotListed = "platform-not-listed", "use a listed machine, or add this one to `platforms` in the manifest";
    /// The manifest has no signature.
    ManifestUnsigned = "manifest-unsigned", "sign it: `zipnet-tdx manifest sign`";
    /// The manifest is signed by another key.
    ManifestKey = "manifest-key", "use the manifest of your release key, or have the expected key sign it";
    /// The manifest was changed after it was signed.
    ManifestSignature = "manifest-signature", "use the manifest as it was published, or sign the changed one";
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// The length, in characters, to which `have` and `need` are truncated.
const CHARS_MAX: usize = 400;

/// A refusal with its details. It is safe to print: the texts are truncated and contain no control characters.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}: have {have}; need {need}; remedy: {}", .reason.remedy())]
pub struct Refused {
    reason: Reason,
    have: String,
    need: String,
}

impl Refused {
    pub(crate) fn new(reason: Reason, have: impl fmt::Display, need: impl fmt::Display) -> Self {
        let tame = |text: String| -> String {
            text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(CHARS_MAX).collect()
        };
        Self { reason, have: tame(have.to_string()), need: tame(need.to_string()) }
    }

    /// The reason for the refusal.
    #[must_use]
    pub const fn reason(&self) -> Reason {
        self.reason
    }

    /// What was found.
    #[must_use]
    pub fn have(&self) -> &str {
        &self.have
    }

    /// What was required.
    #[must_use]
    pub fn need(&self) -> &str {
        &self.need
    }

    /// What an operator can do about it.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        self.reason.remedy()
    }
}

impl Serialize for Refused {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeStruct as _;
        let mut fields = serializer.serialize_struct("Refused", 4)?;
        fields.serialize_field("reason", &self.reason)?;
        fields.serialize_field("have", &self.have)?;
        fields.serialize_field("need", &self.need)?;
        fields.serialize_field("remedy", self.remedy())?;
        fields.end()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_reason_has_a_name_of_its_own_and_a_row_on_the_page() {
        let page = include_str!("../../../docs/reference/attestation.md");
        let names: BTreeSet<_> = Reason::ALL.iter().map(|reason| reason.name()).collect();
        assert_eq!(names.len(), Reason::ALL.len());
        for reason in Reason::ALL {
            assert!(page.contains(&format!("| `{reason}` |")), "{reason} has no row");
            assert!(!reason.remedy().is_empty());
        }
    }

    #[test]
    fn what_was_found_is_repeated_in_short_and_does_not_act() {
        let refused = Refused::new(Reason::NotVerified, "\x1b[2J".repeat(1_000), "a\nb");
        assert_eq!(refused.have().len(), CHARS_MAX);
        assert!(!refused.to_string().contains(char::is_control), "{refused}");
    }
}
