//! Parses X.509 certificates and certificate revocation lists (CRLs) to extract their validity periods. No signature is
//! checked here; [`crate::verifier`] does that.

use x509_cert::certificate::Rfc5280;
use x509_cert::crl::CertificateList;
use x509_cert::der::Decode as _;

use crate::collateral::PckCa;
use crate::date::Date;

/// The maximum length of a chain. Intel's chains are never longer.
const CHAIN_MAX: usize = 5;

/// An unverified X.509 certificate and its validity period.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// The certificate in DER.
    pub der: Vec<u8>,
    /// Its `notBefore` date.
    pub issued: Date,
    /// Its `notAfter` date.
    pub until: Date,
}

impl Certificate {
    /// The PCK CA that is the subject of this certificate, if any.
    pub(crate) fn pck_ca(&self) -> Option<PckCa> {
        let subject =
            x509_cert::Certificate::from_der(&self.der).ok()?.tbs_certificate().subject().to_string();
        let names = [("SGX PCK Platform CA", PckCa::Platform), ("SGX PCK Processor CA", PckCa::Processor)];
        names.into_iter().find_map(|(name, ca)| subject.contains(name).then_some(ca))
    }
}

/// Parses a PEM certificate chain, preserving its order.
///
/// # Errors
/// If the chain is empty or too long, or a certificate is malformed.
pub fn chain(pem: &[u8]) -> Result<Vec<Certificate>, &'static str> {
    let blocks = pem::parse_many(pem).map_err(|_| "certificates that are not valid PEM")?;
    if blocks.is_empty() || blocks.len() > CHAIN_MAX {
        return Err("no certificate, or too many");
    }
    blocks.into_iter().map(|block| certificate(block.into_contents())).collect()
}

fn certificate(der: Vec<u8>) -> Result<Certificate, &'static str> {
    let read = x509_cert::Certificate::from_der(&der).map_err(|_| "a certificate that is not valid X.509")?;
    let validity = read.tbs_certificate().validity();
    let issued = Date(validity.not_before.to_unix_duration().as_secs());
    let until = Date(validity.not_after.to_unix_duration().as_secs());
    Ok(Certificate { der, issued, until })
}

/// Returns the `thisUpdate` and `nextUpdate` dates of a CRL in DER.
///
/// # Errors
/// If the CRL is malformed or has no `nextUpdate`.
pub(crate) fn list_of_revoked(der: &[u8]) -> Result<(Date, Date), &'static str> {
    let list =
        CertificateList::<Rfc5280>::from_der(der).map_err(|_| "a malformed certificate revocation list")?;
    let dates = list.tbs_cert_list;
    let until = dates.next_update.ok_or("a certificate revocation list without a next update")?;
    Ok((Date(dates.this_update.to_unix_duration().as_secs()), Date(until.to_unix_duration().as_secs())))
}
