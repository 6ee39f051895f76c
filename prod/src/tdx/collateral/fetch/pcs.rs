//! Version 4 of the API of Intel's Provisioning Certification Service (PCS) and of its caching service (PCCS).

use percent_encoding::percent_decode_str;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value, json};
use zipnet_operator::error::{CliError, Context as _};
use zipnet_tdx::collateral::PckCa;
use zipnet_tdx::measurement::Fmspc;

use super::http::{Client, Response, header};

/// Intel's PCS.
pub(super) const INTEL: &str = "https://api.trustedservices.intel.com";
/// The CRL distribution point in Intel's root certificate. Only a PCCS serves this CRL through the API.
const INTEL_ROOT_CRL: &str = "https://certificates.trustedservices.intel.com/IntelSGXRootCA.der";

const SGX: &str = "/sgx/certification/v4";
const TDX: &str = "/tdx/certification/v4";

/// Which collateral to fetch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    pub(super) fmspc: Fmspc,
    pub(super) ca: PckCa,
    pub(super) early: bool,
}

pub(super) struct Service {
    client: Client,
    base: String,
    root_crl: String,
}

impl Service {
    pub(super) fn new(client: Client, url: &str, root_crl: Option<String>) -> Self {
        let (base, default) = addresses(url);
        Self { client, base, root_crl: root_crl.unwrap_or(default) }
    }

    /// Downloads all parts, and returns them as the text of a collateral file. Nothing is verified.
    pub(super) fn collateral(&self, Request { fmspc, ca, early }: Request) -> Result<String, CliError> {
        let (base, update) = (&self.base, if early { "early" } else { "standard" });
        let (tcb_chain, (tcb_info, tcb_signature)) =
            self.get(&format!("{base}{TDX}/tcb?fmspc={fmspc}&update={update}"), |response| {
                // A PCCS may still use the header name of version 3.
                let chain = chain(response, "TCB-Info-Issuer-Chain")
                    .or_else(|missing| chain(response, "SGX-TCB-Info-Issuer-Chain").map_err(|_| missing))?;
                Ok((chain, signed(&response.body, "tcbInfo")?))
            })?;
        let (qe_chain, (qe_identity, qe_signature)) =
            self.get(&format!("{base}{TDX}/qe/identity?update={update}"), |response| {
                let chain = chain(response, "SGX-Enclave-Identity-Issuer-Chain")?;
                Ok((chain, signed(&response.body, "enclaveIdentity")?))
            })?;
        let (pck_chain, pck_crl) = self
            .get(&format!("{base}{SGX}/pckcrl?ca={}&encoding=der", ca.name()), |response| {
                Ok((chain(response, "SGX-PCK-CRL-Issuer-Chain")?, crl(&response.body)))
            })?;
        let root_crl = self.get(&self.root_crl, |response| Ok(crl(&response.body)))?;
        let file = json!({
            "pck_crl_issuer_chain": pck_chain,
            "root_ca_crl": hex::encode(root_crl),
            "pck_crl": hex::encode(pck_crl),
            "tcb_info_issuer_chain": tcb_chain,
            "tcb_info": tcb_info,
            "tcb_info_signature": tcb_signature,
            "qe_identity_issuer_chain": qe_chain,
            "qe_identity": qe_identity,
            "qe_identity_signature": qe_signature,
        });
        Ok(format!("{file:#}\n"))
    }

    fn get<T>(&self, url: &str, read: impl Fn(&Response) -> Result<T, CliError>) -> Result<T, CliError> {
        read(&self.client.get(url)?).prefix(format!("the answer of {url}"))
    }
}

/// The base address and that of the root CRL. `url` may include the API path, as `pccs_url` in `sgx_default_qcnl.conf`
/// does.
fn addresses(url: &str) -> (String, String) {
    let base = url.trim_end_matches('/').trim_end_matches(SGX).trim_end_matches(TDX);
    let is_intel = base.trim_end_matches(":443").eq_ignore_ascii_case(INTEL);
    (base.to_owned(), if is_intel { INTEL_ROOT_CRL.to_owned() } else { format!("{base}{SGX}/rootcacrl") })
}

/// An issuer chain: URL-encoded PEM in a header.
fn chain(response: &Response, name: &str) -> Result<String, CliError> {
    let encoded = header(&response.headers, name).ok_or_else(|| format!("has no header {name}"))?;
    Ok(percent_decode_str(encoded).decode_utf8_lossy().into_owned())
}

/// A CRL as DER. The PCS sends PEM or DER, and a PCCS also hexadecimal digits.
fn crl(body: &[u8]) -> Vec<u8> {
    let decoded = hex::decode(body.trim_ascii()).unwrap_or_else(|_| body.to_vec());
    pem::parse(&decoded).map_or(decoded, pem::Pem::into_contents)
}

/// The member `name` of a JSON body, and its signature. Intel signs the member's text without whitespace, so the text
/// is cut out of the body: serializing it again would reorder its keys.
fn signed(body: &[u8], name: &str) -> Result<(String, String), CliError> {
    let cut = || {
        let signature = serde_json::from_slice::<Value>(body).ok()?.get("signature")?.as_str()?.to_owned();
        let body = without_whitespace(str::from_utf8(body).ok()?);
        let (_, rest) = body.split_once(&format!("\"{name}\":"))?;
        let mut values = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        Some((rest.get(..values.byte_offset())?.to_owned(), signature))
    };
    cut().ok_or_else(|| format!("is not JSON with {name} and signature").into())
}

/// JSON without the whitespace between its tokens.
fn without_whitespace(json: &str) -> String {
    let (mut in_string, mut is_escaped) = (false, false);
    let keep = |c: &char| {
        in_string ^= *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        in_string || !c.is_ascii_whitespace()
    };
    json.chars().filter(keep).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_intels_service_has_its_root_crl_on_another_host() {
        for path in ["", "/", "/sgx/certification/v4/", "/tdx/certification/v4"] {
            assert_eq!(addresses(&format!("{INTEL}{path}")), (INTEL.to_owned(), INTEL_ROOT_CRL.to_owned()));
            let (base, crl) = addresses(&format!("https://localhost:8081{path}"));
            assert_eq!(base, "https://localhost:8081");
            assert_eq!(crl, "https://localhost:8081/sgx/certification/v4/rootcacrl");
        }
        let root = include_bytes!("../../../../../tdx/verifier/src/intel-root.der");
        assert!(root.windows(INTEL_ROOT_CRL.len()).any(|bytes| bytes == INTEL_ROOT_CRL.as_bytes()));
    }

    #[test]
    fn signed_text_keeps_its_key_order_and_strings() {
        let body = br#"{ "signature": "ab", "tcbInfo" : { "z": "a \" b\\", "a": [1, 2] } }"#;
        let text = r#"{"z":"a \" b\\","a":[1,2]}"#;
        assert_eq!(signed(body, "tcbInfo"), Ok((text.to_owned(), "ab".to_owned())));
        assert!(signed(body, "enclaveIdentity").is_err());
        assert!(signed(b"<html>", "tcbInfo").is_err());
    }
}
