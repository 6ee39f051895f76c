//! Collateral: Intel's signed TCB info, quoting enclave identity and revocation lists for one platform type, each with
//! a validity period. It is loaded from a file; nothing is fetched while a quote is verified.

use core::fmt;

use dcap_qvl::{QeIdentity, QuoteCollateralV3, TcbInfo};
use serde::Serialize;

use crate::certificate::{chain, list_of_revoked};
use crate::date::{DAY, Date};
use crate::measurement::Fmspc;
use crate::refused::{Reason, Refused};

mod selection;
mod verified;

pub use selection::Selection;
pub use verified::Verified;

/// The size limit of a collateral file. Real files are about 20 KB.
pub const COLLATERAL_BYTES_MAX: usize = 1 << 20;

/// The longest time before its expiry at which a part is reported as [`Validity::Soon`].
const SOON: u64 = 30 * DAY;

/// Parsed collateral for one platform type. Its signatures are unchecked; see [`Verified`].
#[derive(Clone)]
pub struct Collateral {
    inner: QuoteCollateralV3,
    tcb_info: TcbInfo,
    qe_identity: QeIdentity,
    fmspc: Fmspc,
    ca: Option<PckCa>,
    parts: Vec<Part>,
}

/// The CA that issues a platform's PCK certificate. Each has its own CRL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PckCa {
    /// For platforms that register with Intel, such as multi-socket servers.
    Platform,
    /// For single processors.
    Processor,
}

impl PckCa {
    /// Its name in Intel's API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Platform => "platform",
            Self::Processor => "processor",
        }
    }
}

/// A part of collateral that has its own validity period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Part {
    /// Its name in messages, such as `TCB info`.
    pub name: &'static str,
    /// The start of the validity period.
    pub issued: Date,
    /// The exclusive end of the validity period: Intel's `nextUpdate`, or a certificate's `notAfter`.
    pub until: Date,
}

/// How close a part is to its expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Validity {
    /// Valid, with enough time left.
    Ok,
    /// Less than half of the validity period and less than 30 days remain, which suggests that refreshing has failed.
    Soon,
    /// Expired, or not valid yet.
    Expired,
}

impl Validity {
    /// The upper-case name that is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Soon => "SOON",
            Self::Expired => "EXPIRED",
        }
    }
}

impl Part {
    /// The part's validity at `now`.
    #[must_use]
    pub fn standing(&self, now: Date) -> Validity {
        if now < self.issued || now >= self.until {
            return Validity::Expired;
        }
        let left = now.until(self.until);
        if left < SOON.min(self.issued.until(self.until) / 2) { Validity::Soon } else { Validity::Ok }
    }
}

impl Collateral {
    /// Parses a JSON object as written by `zipnet-tdx collateral fetch` and `dcap-qvl`.
    ///
    /// A PCK certificate chain in the file is ignored, because each quote carries its own.
    ///
    /// # Errors
    /// If the file is too large or not for TDX, or a part is malformed.
    pub fn from_json(text: &str) -> Result<Self, CollateralError> {
        let failed = |what: &str, reason: &dyn fmt::Display| CollateralError(format!("{what}: {reason}"));
        if text.len() > COLLATERAL_BYTES_MAX {
            return Err(failed(
                "the file",
                &format_args!("{} bytes exceed {COLLATERAL_BYTES_MAX}", text.len()),
            ));
        }
        let mut inner: QuoteCollateralV3 =
            serde_json::from_str(text).map_err(|reason| failed("the file", &reason))?;
        inner.pck_certificate_chain = None;
        let tcb_info: TcbInfo =
            serde_json::from_str(&inner.tcb_info).map_err(|reason| failed("tcb_info", &reason))?;
        let qe_identity: QeIdentity =
            serde_json::from_str(&inner.qe_identity).map_err(|reason| failed("qe_identity", &reason))?;
        if tcb_info.id != "TDX" || qe_identity.id != "TD_QE" {
            let have = format_args!("it is for {:?} and {:?}, not for TDX", tcb_info.id, qe_identity.id);
            return Err(failed("the file", &have));
        }
        let fmspc = tcb_info.fmspc.parse().map_err(|reason| failed("fmspc", &reason))?;
        let date = |what: &str, text: &str| text.parse::<Date>().map_err(|reason| failed(what, &reason));
        let signer = |name: &'static str, what: &str, pem: &str| {
            let certificates = chain(pem.as_bytes()).map_err(|reason| failed(what, &reason))?;
            let signer = &certificates[0];
            Ok(Part { name, issued: signer.issued, until: signer.until })
        };
        let list = |name: &'static str, der: &[u8]| {
            let (issued, until) = list_of_revoked(der).map_err(|reason| failed(name, &reason))?;
            Ok(Part { name, issued, until })
        };
        let parts = vec![
            Part {
                name: "TCB info",
                issued: date("tcb_info.issueDate", &tcb_info.issue_date)?,
                until: date("tcb_info.nextUpdate", &tcb_info.next_update)?,
            },
            Part {
                name: "QE identity",
                issued: date("qe_identity.issueDate", &qe_identity.issue_date)?,
                until: date("qe_identity.nextUpdate", &qe_identity.next_update)?,
            },
            list("root CRL", &inner.root_ca_crl)?,
            list("PCK CRL", &inner.pck_crl)?,
            signer("TCB info signer", "tcb_info_issuer_chain", &inner.tcb_info_issuer_chain)?,
            signer("QE identity signer", "qe_identity_issuer_chain", &inner.qe_identity_issuer_chain)?,
            signer("PCK CRL signer", "pck_crl_issuer_chain", &inner.pck_crl_issuer_chain)?,
        ];
        let ca = chain(inner.pck_crl_issuer_chain.as_bytes()).ok().and_then(|chain| chain[0].pck_ca());
        Ok(Self { inner, tcb_info, qe_identity, fmspc, ca, parts })
    }

    /// The platform type that it covers.
    #[must_use]
    pub const fn fmspc(&self) -> Fmspc {
        self.fmspc
    }

    /// The issuer of its PCK CRL. Always known for [`Verified`] collateral.
    #[must_use]
    pub const fn ca(&self) -> Option<PckCa> {
        self.ca
    }

    /// Its parts, each with its validity period.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// The worst validity among its parts at `now`.
    #[must_use]
    pub fn standing(&self, now: Date) -> Validity {
        self.parts.iter().map(|part| part.standing(now)).max().unwrap_or(Validity::Expired)
    }

    /// The TCB evaluation data number, which rises with each TCB recovery. This is the lower of the numbers in the TCB
    /// info and the QE identity.
    #[must_use]
    pub fn evaluation_number(&self) -> u32 {
        self.tcb_info.tcb_evaluation_data_number.min(self.qe_identity.tcb_evaluation_data_number)
    }

    /// Checks that all parts are valid at a time.
    ///
    /// # Errors
    /// With the first part that has expired or is not valid yet.
    pub fn check_dates(&self, now: Date) -> Result<(), Refused> {
        check_dates(&self.parts, now)
    }

    /// Collateral with the same value covers the same machines.
    pub(crate) const fn platform(&self) -> (Fmspc, Option<PckCa>) {
        (self.fmspc, self.ca)
    }

    /// When its newest part was issued.
    pub(crate) fn issued(&self) -> Date {
        self.parts.iter().map(|part| part.issued).max().unwrap_or_default()
    }

    /// Orders collateral for one platform from old to new: by the date of the TCB info, then by those of the other parts.
    pub(crate) fn version(&self) -> (Vec<Date>, u32) {
        (self.parts.iter().map(|part| part.issued).collect(), self.evaluation_number())
    }

    /// Like [`Self::version`], but collateral that is valid at `now` ranks above any that is not.
    pub(crate) fn rank(&self, now: Date) -> (bool, (Vec<Date>, u32)) {
        (self.standing(now) != Validity::Expired, self.version())
    }

    pub(crate) const fn inner(&self) -> &QuoteCollateralV3 {
        &self.inner
    }

    pub(crate) const fn tcb_info(&self) -> &TcbInfo {
        &self.tcb_info
    }

    pub(crate) const fn qe_identity(&self) -> &QeIdentity {
        &self.qe_identity
    }
}

impl fmt::Debug for Collateral {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Collateral")
            .field("fmspc", &self.fmspc)
            .field("parts", &self.parts)
            .finish_non_exhaustive()
    }
}

/// Why a file cannot be parsed as collateral.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("read collateral: {0}")]
pub struct CollateralError(String);

/// Checks each part's validity period. This runs before the signature checks, so that the refusal names the part.
pub(crate) fn check_dates<'a>(parts: impl IntoIterator<Item = &'a Part>, now: Date) -> Result<(), Refused> {
    for Part { name, issued, until } in parts {
        if now < *issued {
            let need = format_args!("a time from {issued} on, when {name} was issued");
            return Err(Refused::new(Reason::CollateralFromTheFuture, format_args!("the time {now}"), need));
        }
        if now >= *until {
            let have = format_args!("{name}, valid before {until}");
            return Err(Refused::new(
                Reason::CollateralExpired,
                have,
                format_args!("one that is valid on {now}"),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_soon_over_at_half_of_its_life_and_within_30_days() {
        let month = Part { name: "", issued: Date(100 * DAY), until: Date(130 * DAY) };
        let year = Part { name: "", issued: Date(100 * DAY), until: Date(465 * DAY) };
        for (part, day, standing) in [
            (&month, 99, Validity::Expired),
            (&month, 100, Validity::Ok),
            (&month, 115, Validity::Ok),
            (&month, 116, Validity::Soon),
            (&month, 129, Validity::Soon),
            (&month, 130, Validity::Expired),
            (&year, 400, Validity::Ok),
            (&year, 436, Validity::Soon),
        ] {
            assert_eq!(part.standing(Date(day * DAY)), standing, "{part:?} on day {day}");
        }
        assert_eq!(month.standing(Date(130 * DAY - 1)), Validity::Soon);
    }
}
