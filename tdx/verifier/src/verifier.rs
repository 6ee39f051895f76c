//! Verifies a quote. `dcap-qvl` checks its signatures and TCB level against collateral, which yields [`Genuine`]. The
//! report data and the [`Policy`] are checked next, which yields [`Attested`].

use core::fmt;

use dcap_qvl::intel::{PckExtension, parse_pck_extension};
use dcap_qvl::verify::QuoteVerifier;
use dcap_qvl::{QuoteClaims, QuotePolicy};

use crate::certificate::{self, Certificate};
use crate::collateral::{Collateral, Part, PckCa, Verified, check_dates};
use crate::date::Date;
use crate::measurement::{Fmspc, Measurement, Platform, ReportData};
use crate::policy::Policy;
use crate::quote::Quote;
use crate::refused::{Reason, Refused};
use crate::tcb::{Shortfall, Status, module_version_min, shortfalls};

/// Intel's SGX root CA. `dcap-qvl` has the same certificate, but does not export it.
const INTEL_ROOT: &[u8] = include_bytes!("intel-root.der");

/// Proof that a quote was verified and admitted. Only [`Verifier::judge`] creates one, and it cannot be cloned.
#[derive(Debug)]
#[must_use]
pub struct Attested {
    genuine: Genuine,
    release: String,
    until: Date,
}

impl Attested {
    /// The label of the release that the guest runs.
    #[must_use]
    pub fn release(&self) -> &str {
        &self.release
    }

    /// What the quote proved.
    pub const fn genuine(&self) -> &Genuine {
        &self.genuine
    }

    /// When the admission lapses unless the manifest or collateral is renewed: the release is retired, the collateral
    /// expires, or a grace period ends.
    #[must_use]
    pub const fn until(&self) -> Date {
        self.until
    }
}

/// The claims of a quote whose signatures chain to the trusted root. [`Policy`] decides whether they are acceptable.
#[derive(Debug)]
#[must_use]
pub struct Genuine {
    pub(crate) mr_td: Measurement,
    pub(crate) rtmr: [Measurement; 4],
    pub(crate) report_data: ReportData,
    pub(crate) platform: Platform,
    pub(crate) fmspc: Fmspc,
    pub(crate) status: Status,
    pub(crate) advisories: Vec<String>,
    pub(crate) evaluation_number: u32,
    /// The TCB dates of the platform's and the quoting enclave's levels, for each that is out of date.
    pub(crate) out_of_date: Vec<Date>,
    pub(crate) shortfalls: Vec<Shortfall>,
    newest: Date,
    until: Date,
}

impl Genuine {
    /// The measurement of the guest's initial memory.
    #[must_use]
    pub const fn mr_td(&self) -> Measurement {
        self.mr_td
    }

    /// The runtime measurement registers RTMR0 to RTMR3.
    #[must_use]
    pub const fn rtmr(&self) -> &[Measurement; 4] {
        &self.rtmr
    }

    /// The data that the guest chose to include in the quote.
    #[must_use]
    pub const fn report_data(&self) -> ReportData {
        self.report_data
    }

    /// The machine's PPID.
    #[must_use]
    pub const fn platform(&self) -> Platform {
        self.platform
    }

    /// The platform type.
    #[must_use]
    pub const fn fmspc(&self) -> Fmspc {
        self.fmspc
    }

    /// The platform's TCB status.
    #[must_use]
    pub const fn status(&self) -> Status {
        self.status
    }

    /// The ids of the security advisories that Intel lists for the platform's TCB level.
    #[must_use]
    pub fn advisories(&self) -> &[String] {
        &self.advisories
    }

    /// The TCB evaluation data number of the collateral that was used.
    #[must_use]
    pub const fn evaluation_number(&self) -> u32 {
        self.evaluation_number
    }

    /// The components that are below the newest TCB level.
    #[must_use]
    pub fn shortfalls(&self) -> &[Shortfall] {
        &self.shortfalls
    }

    /// The latest issue date in the collateral that was used. It is a signed lower bound on the current time: store the
    /// latest one, and pass it to [`Policy::new`] as the floor.
    #[must_use]
    pub const fn newest(&self) -> Date {
        self.newest
    }

    /// The earliest expiry date in the collateral that was used.
    #[must_use]
    pub const fn until(&self) -> Date {
        self.until
    }
}

/// Verifies quotes and collateral against one root certificate.
#[derive(Clone)]
pub struct Verifier {
    /// The root certificate in DER. `None` selects Intel's root.
    root: Option<Vec<u8>>,
}

impl Verifier {
    /// A verifier that trusts Intel's root, to which all real hardware chains.
    #[must_use]
    pub const fn intel() -> Self {
        Self { root: None }
    }

    /// A verifier for simulated platforms, which trusts this root certificate in DER.
    #[must_use]
    pub const fn new(root: Vec<u8>) -> Self {
        Self { root: Some(root) }
    }

    /// Verifies the certificate chains, CRLs and signatures of collateral up to the root. Expiry is not checked.
    ///
    /// # Errors
    /// With the first part that fails.
    pub fn verify_collateral(&self, collateral: Collateral) -> Result<Verified, Refused> {
        Verified::new(collateral, self.root.as_deref().unwrap_or(INTEL_ROOT))
    }

    /// Decides whether to admit a process that presents this quote. The quote must be genuine, carry the `expected`
    /// report data (see [`ReportData::of`]), and satisfy the policy.
    ///
    /// The newest valid collateral for the quote's platform is used, and the quote is refused if that is forged.
    /// [`crate::collateral::Selection`] filters out forged files.
    ///
    /// # Errors
    /// With the first check that fails. Verification fails closed: missing data is a refusal too.
    pub fn judge(
        &self,
        quote: &[u8],
        collateral: &[Collateral],
        policy: &Policy,
        expected: &ReportData,
        now: Date,
    ) -> Result<Attested, Refused> {
        policy.check_time(now)?;
        let genuine = self.examine(quote, collateral, now)?;
        if genuine.report_data != *expected {
            return Err(Refused::new(Reason::ReportData, genuine.report_data, expected));
        }
        let (release, until) = policy.check(&genuine, now)?;
        Ok(Attested { release: release.label.clone(), until, genuine })
    }

    /// Checks that the quote chains to the root, that the host can neither debug nor migrate the guest, and that the
    /// platform's TCB level is listed and not revoked. It does not check what the guest runs.
    ///
    /// # Errors
    /// With the first check that fails.
    pub fn examine(&self, quote: &[u8], collateral: &[Collateral], now: Date) -> Result<Genuine, Refused> {
        let quote = Quote::read(quote)?;
        let (chain, platform, ca) = pck_chain(&quote)?;
        let fmspc = Fmspc(platform.fmspc);
        let candidates = collateral.iter().filter(|one| one.fmspc() == fmspc);
        let Some(collateral) = candidates.max_by_key(|one| (one.ca() == ca, one.rank(now))) else {
            let kinds: Vec<_> = collateral.iter().map(|one| one.fmspc().to_string()).collect();
            let have = format_args!("collateral for [{}]", kinds.join(", "));
            return Err(Refused::new(Reason::NoCollateral, have, format_args!("for FMSPC {fmspc}")));
        };
        let certificate = |certificate: &Certificate| Part {
            name: "a certificate of the quote",
            issued: certificate.issued,
            until: certificate.until,
        };
        let certificates: Vec<_> = chain.iter().map(certificate).collect();
        check_dates(collateral.parts().iter().chain(&certificates), now)?;
        let claims = self
            .root
            .clone()
            .map_or_else(QuoteVerifier::new_prod, QuoteVerifier::new)
            .verify_with_policy(quote.bytes(), collateral.inner(), now.0, &QuotePolicy::claims_only(now.0))
            .map_err(|error| refusal(&format!("{error:#}"), &quote, &platform, collateral))?;
        genuine(&quote, &platform, &claims, collateral)
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier(..)")
    }
}

/// The FMSPC and PCK CA that a quote names, which select its collateral. Nothing is verified.
///
/// # Errors
/// If the quote or its certificates cannot be read.
pub fn platform_of(quote: &[u8]) -> Result<(Fmspc, PckCa), Refused> {
    let (_, platform, ca) = pck_chain(&Quote::read(quote)?)?;
    Ok((Fmspc(platform.fmspc), ca.ok_or_else(|| undecodable("a chain without a PCK CA"))?))
}

fn pck_chain(quote: &Quote<'_>) -> Result<(Vec<Certificate>, PckExtension, Option<PckCa>), Refused> {
    let chain = certificate::chain(quote.chain()).map_err(undecodable)?;
    let platform = parse_pck_extension(&chain[0].der)
        .map_err(|_| undecodable("a first certificate that describes no platform"))?;
    let ca = chain.get(1).and_then(Certificate::pck_ca);
    Ok((chain, platform, ca))
}

fn undecodable(what: &str) -> Refused {
    Refused::new(Reason::Undecodable, what, "the certificate chain of the platform")
}

fn genuine(
    quote: &Quote<'_>,
    platform: &PckExtension,
    claims: &QuoteClaims,
    collateral: &Collateral,
) -> Result<Genuine, Refused> {
    let different =
        |what: &str| Refused::new(Reason::NotVerified, what, "the same result from both quote parsers");
    let body = claims.report.as_td10().ok_or_else(|| different("no report of a trust domain"))?;
    // `dcap-qvl` and `Quote` parse the bytes separately. Comparing them ensures that the policy is applied to the
    // values whose signature was verified.
    let same = body.mr_td == quote.mr_td().0
        && body.report_data == quote.report_data().0
        && [body.rt_mr0, body.rt_mr1, body.rt_mr2, body.rt_mr3] == quote.rtmr().map(|register| register.0);
    if !same {
        return Err(different("two different sets of measurements"));
    }
    let ppid =
        claims.platform.pck.ppid.as_slice().try_into().map_err(|_| different("a PPID of another length"))?;
    let status = Status::of(claims.tcb.status);
    let level = &claims.platform.tcb_level;
    let enclave = &claims.qe.tcb_level;
    let mut out_of_date = Vec::new();
    if status.is_out_of_date() && Status::of(level.tcb_status).is_out_of_date() {
        out_of_date.push(Date(claims.platform.tcb_date_tag));
    }
    if Status::of(enclave.tcb_status).is_out_of_date() {
        out_of_date.push(enclave.tcb_date.parse().map_err(|_| different("a level without a date"))?);
    }
    let mut advisories = claims.tcb.advisory_ids.clone();
    advisories.extend(claims.platform.current_tcb_level.iter().flat_map(|level| level.advisory_ids.clone()));
    advisories.sort_unstable();
    advisories.dedup();
    Ok(Genuine {
        mr_td: quote.mr_td(),
        rtmr: quote.rtmr(),
        report_data: quote.report_data(),
        platform: Platform(ppid),
        fmspc: collateral.fmspc(),
        status,
        advisories,
        evaluation_number: claims.tcb.eval_data_number,
        out_of_date,
        shortfalls: shortfalls(quote, platform, collateral),
        newest: Date(claims.latest_issue_date),
        until: Date(claims.earliest_expiration_date),
    })
}

/// Maps substrings of `dcap-qvl`'s error messages to a reason and a requirement; the first match wins. The library has
/// no typed errors, so its exact version is pinned. Any other message is refused as [`Reason::NotVerified`].
const WORDS: &[(&str, Reason, &str)] = &[
    ("CertRevoked", Reason::CertificateRevoked, "a certificate that is not revoked"),
    ("root CA CRL: InvalidCrlSignature", Reason::ForeignRoot, LEADS_TO_ROOT),
    ("UnknownIssuer", Reason::ForeignRoot, LEADS_TO_ROOT),
    ("certificate chain: InvalidSignatureForPublicKey", Reason::ForeignRoot, LEADS_TO_ROOT),
    ("CertExpired", Reason::CollateralExpired, VALID),
    ("CrlExpired", Reason::CollateralExpired, VALID),
    ("CertNotValidYet", Reason::CollateralFromTheFuture, VALID),
    ("signer must be issued directly by the root CA", Reason::CollateralUnsound, AS_SIGNED),
    ("Signature is invalid for tcb_info", Reason::CollateralUnsound, AS_SIGNED),
    ("Signature is invalid for qe_identity", Reason::CollateralUnsound, AS_SIGNED),
    (
        "UnknownRevocationStatus",
        Reason::CollateralUnsound,
        "the list of revoked certificates of this machine's issuer",
    ),
    ("Crl", Reason::CollateralUnsound, AS_SIGNED),
    ("CRL", Reason::CollateralUnsound, AS_SIGNED),
    ("Signature is invalid for qe_report", Reason::BadSignature, AS_GIVEN),
    ("QE report hash mismatch", Reason::BadSignature, AS_GIVEN),
    ("ISV enclave report signature is invalid", Reason::BadSignature, AS_GIVEN),
    ("Unknown QE vendor ID", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("QE report validation failed", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("QE MRSIGNER", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("QE ISVPRODID", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("QE MISCSELECT", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("QE ATTRIBUTES", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("QE ISVSVN", Reason::QuotingEnclave, INTELS_ENCLAVE),
    ("Debug mode is enabled", Reason::DebugTd, "bit 0 clear"),
    ("TD migration is enabled", Reason::MigratableTd, "bit 29 clear"),
    ("TD profiling is enabled", Reason::TdAttributes, "bits 4 to 6 clear"),
    ("TD attributes are set", Reason::TdAttributes, "undefined bits clear"),
    ("SERVTD_EXT is enabled", Reason::TdAttributes, "bit 17 clear"),
    ("SEPT_VE_DISABLE is not enabled", Reason::TdAttributes, "bit 28 set"),
    ("Invalid MR service TD", Reason::TdAttributes, "no service TD"),
    ("TDX module", Reason::TdxModule, "a module that Intel has signed and lists"),
    ("No matching TCB level", Reason::BelowEveryLevel, "a level that Intel lists"),
    ("TCB status is invalid: Revoked", Reason::TcbRevoked, "a level that Intel has not revoked"),
];

const LEADS_TO_ROOT: &str = "certificates and revocation lists that chain to the root";
const VALID: &str = "certificates and revocation lists that are valid at this time";
const AS_SIGNED: &str = "collateral with a valid signature from Intel";
const AS_GIVEN: &str = "a quote with a valid signature from the platform";
const INTELS_ENCLAVE: &str = "Intel's quoting enclave, at a version that Intel lists";

/// Converts an error message of `dcap-qvl` into a refusal.
fn refusal(words: &str, quote: &Quote<'_>, platform: &PckExtension, collateral: &Collateral) -> Refused {
    let known = WORDS.iter().find(|(known, ..)| words.contains(known));
    let (reason, need) = known
        .map_or((Reason::NotVerified, "evidence that passes Intel's checks"), |(_, reason, need)| {
            (*reason, *need)
        });
    if [Reason::DebugTd, Reason::MigratableTd, Reason::TdAttributes].contains(&reason) {
        let attributes = hex::encode(quote.attributes());
        return Refused::new(reason, format_args!("the attributes {attributes}: {words}"), need);
    }
    if [Reason::BelowEveryLevel, Reason::TcbRevoked].contains(&reason) {
        let missing: Vec<_> =
            shortfalls(quote, platform, collateral).iter().map(ToString::to_string).collect();
        return Refused::new(
            reason,
            if missing.is_empty() { words.to_owned() } else { missing.join(" / ") },
            need,
        );
    }
    if reason == Reason::TdxModule {
        let [version, family, ..] = quote.tee_tcb_svn();
        let have = format_args!("TDX module {family}.{version}: {words}");
        return match module_version_min(collateral.tcb_info(), &quote.tee_tcb_svn()) {
            Some(least) => {
                Refused::new(reason, have, format_args!("{family}.{least} or newer, signed by Intel"))
            }
            None => Refused::new(reason, have, need),
        };
    }
    if reason == Reason::CertificateRevoked {
        return Refused::new(
            reason,
            format_args!("that of platform {}: {words}", hex::encode(&platform.ppid)),
            need,
        );
    }
    Refused::new(reason, words, need)
}
