//! Verifies the signatures of collateral up to the root, without a quote.

use core::ops::Deref;
use core::time::Duration;

use dcap_qvl::config::EcdsaSigEncoder as _;
use dcap_qvl::signature::DerSigEncoder;
use rustls_pki_types::{CertificateDer, UnixTime};
use webpki::ring::ECDSA_P256_SHA256;
use webpki::{CertRevocationList, EndEntityCert, KeyUsage, OwnedCertRevocationList};
use x509_cert::der::{Decode as _, Encode as _};

use super::Collateral;
use crate::certificate::{Certificate, chain};
use crate::refused::{Reason, Refused};

/// Collateral whose parts are all signed by the root, or by an unrevoked certificate that the root has issued. Its dates
/// are therefore authentic, but it may have expired. Only [`crate::verifier::Verifier::verify_collateral`] creates one.
#[derive(Clone, Debug)]
pub struct Verified(Collateral);

impl Verified {
    pub(crate) fn new(collateral: Collateral, root: &[u8]) -> Result<Self, Refused> {
        let parts = collateral.inner();
        let root = CertificateDer::from(root);
        let root = Root::new(&root, &parts.root_ca_crl)?;
        root.verify_document(
            "TCB info",
            &parts.tcb_info,
            &parts.tcb_info_signature,
            &parts.tcb_info_issuer_chain,
        )?;
        root.verify_document(
            "QE identity",
            &parts.qe_identity,
            &parts.qe_identity_signature,
            &parts.qe_identity_issuer_chain,
        )?;
        if collateral.ca().is_none() {
            return Err(unsound("a PCK CRL whose issuer is not a PCK CA"));
        }
        root.verify_pck_crl(&parts.pck_crl, &parts.pck_crl_issuer_chain)?;
        Ok(Self(collateral))
    }
}

impl Deref for Verified {
    type Target = Collateral;

    fn deref(&self) -> &Collateral {
        &self.0
    }
}

impl From<Verified> for Collateral {
    fn from(verified: Verified) -> Self {
        verified.0
    }
}

/// The trusted root and its verified CRL. It issues every signer of collateral directly.
struct Root<'a> {
    der: &'a CertificateDer<'a>,
    crl: CertRevocationList<'static>,
}

impl<'a> Root<'a> {
    fn new(der: &'a CertificateDer<'a>, crl: &[u8]) -> Result<Self, Refused> {
        let crl = verified_crl(crl, der).map_err(|_| foreign("root CRL"))?;
        Ok(Self { der, crl })
    }

    fn verify_document(&self, name: &str, text: &str, signature: &[u8], pem: &str) -> Result<(), Refused> {
        let signer = first(pem)?;
        let der = CertificateDer::from(signer.der.as_slice());
        // Expiry is checked at the time of use, so any time at which the certificate is valid will do.
        let time = UnixTime::since_unix_epoch(Duration::from_secs(signer.issued.0));
        let issued = EndEntityCert::try_from(&der).and_then(|certificate| {
            let roots = [webpki::anchor_from_trusted_cert(self.der)?];
            let usage = KeyUsage::server_auth();
            certificate.verify_for_usage(&[ECDSA_P256_SHA256], &roots, &[], time, usage, None, None)?;
            Ok(certificate)
        });
        let certificate = issued.map_err(|_| foreign(&format!("{name} signer")))?;
        self.check_not_revoked(name, &certificate)?;
        let signature =
            signature.split_at_checked(32).and_then(|(r, s)| DerSigEncoder::encode_ecdsa_sig(r, s).ok());
        signature
            .and_then(|der| certificate.verify_signature(ECDSA_P256_SHA256, text.as_bytes(), &der).ok())
            .ok_or_else(|| unsound(&format!("{name} with an invalid signature")))
    }

    fn verify_pck_crl(&self, crl: &[u8], pem: &str) -> Result<(), Refused> {
        let der = CertificateDer::from(first(pem)?.der);
        // `webpki` builds no path that ends in a CA, so the root's signature is checked directly.
        let issued = || {
            let parsed = x509_cert::Certificate::from_der(&der).ok()?;
            let (signed, signature) =
                (parsed.tbs_certificate().to_der().ok()?, parsed.signature().as_bytes()?);
            let root = EndEntityCert::try_from(self.der).ok()?;
            root.verify_signature(ECDSA_P256_SHA256, &signed, signature).ok()?;
            EndEntityCert::try_from(&der).ok()
        };
        self.check_not_revoked("PCK CRL", &issued().ok_or_else(|| foreign("PCK CRL signer"))?)?;
        verified_crl(crl, &der).map(drop).map_err(|_| unsound("a PCK CRL with an invalid signature"))
    }

    fn check_not_revoked(&self, name: &str, signer: &EndEntityCert<'_>) -> Result<(), Refused> {
        match self.crl.find_serial(signer.serial()) {
            Ok(None) => Ok(()),
            Ok(Some(_)) | Err(_) => Err(unsound(&format!("a {name} signer that the root has revoked"))),
        }
    }
}

fn verified_crl(
    crl: &[u8],
    issuer: &CertificateDer<'_>,
) -> Result<CertRevocationList<'static>, webpki::Error> {
    let key = webpki::anchor_from_trusted_cert(issuer)?.subject_public_key_info;
    Ok(OwnedCertRevocationList::from_der_verified(crl, &key, &[ECDSA_P256_SHA256])?.into())
}

fn first(pem: &str) -> Result<Certificate, Refused> {
    Ok(chain(pem.as_bytes()).map_err(unsound)?.swap_remove(0))
}

fn unsound(have: &str) -> Refused {
    Refused::new(Reason::CollateralUnsound, have, "collateral with a valid signature from Intel")
}

fn foreign(name: &str) -> Refused {
    let have = format_args!("a {name} that the trusted root has not signed");
    Refused::new(Reason::ForeignRoot, have, "certificates and revocation lists that chain to the root")
}
