//! A mock of Intel's PCS and PCCS (API version 4) on loopback, which serves the parts of one collateral file.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, PublicKeyData, SignatureAlgorithm};
use rustls::crypto::ring;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, SignatureScheme, StreamOwned};
use serde_json::Value;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Sends the PCK CRL as DER on request. The root CRL is outside the API.
    Pcs,
    /// The same, with CRLs as PEM.
    PcsWithPem,
    /// Serves the root CRL, sends CRLs as hexadecimal digits, and has the older name for one header.
    Pccs,
    /// The same, with a certificate from [`ca`].
    PccsWithTls,
    /// Accepts connections, and never answers.
    Silent,
}

#[derive(Clone)]
pub(super) struct Answer {
    status: u16,
    headers: String,
    body: Vec<u8>,
}

impl Answer {
    pub(super) fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: String::new(), body: body.into() }
    }

    pub(super) fn with(self, name: &str, value: &str) -> Self {
        Self { headers: format!("{}{name}: {value}\r\n", self.headers), ..self }
    }
}

#[derive(Default)]
struct State {
    requests: Vec<String>,
    /// Answers that take the place of the regular one, each once, by a part of the path.
    scripted: Vec<(&'static str, Answer)>,
}

pub(super) struct Service {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

impl Service {
    pub(super) fn start(kind: Kind, collateral: Value) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let tls = (kind == Kind::PccsWithTls).then(tls);
        let scheme = if tls.is_some() { "https" } else { "http" };
        let service =
            Self { url: format!("{scheme}://{}", listener.local_addr().unwrap()), state: Arc::default() };
        let state = Arc::clone(&service.state);
        let answer = move |target: &str| {
            let mut state = state.lock().unwrap();
            state.requests.push(target.to_owned());
            let scripted = state.scripted.iter().position(|(path, _)| target.contains(path));
            scripted.map_or_else(|| regular(kind, &collateral, target), |at| state.scripted.remove(at).1)
        };
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                // A client may hang up at any point.
                drop(match &tls {
                    Some(tls) => serve(
                        StreamOwned::new(ServerConnection::new(Arc::clone(tls)).unwrap(), stream),
                        &answer,
                    ),
                    None if kind == Kind::Silent => io::copy(&mut stream, &mut io::sink()).map(drop),
                    None => serve(stream, &answer),
                });
            }
        });
        service
    }

    /// Gives this answer to the next requests whose path contains `path`.
    pub(super) fn answer(&self, path: &'static str, answer: &Answer, times: usize) {
        self.state.lock().unwrap().scripted.extend(vec![(path, answer.clone()); times]);
    }

    pub(super) fn requests(&self) -> Vec<String> {
        self.state.lock().unwrap().requests.clone()
    }
}

fn serve(mut stream: impl Read + Write, answer: &impl Fn(&str) -> Answer) -> io::Result<()> {
    let lines = BufReader::new(&mut stream).lines();
    let head = lines.take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let head = head.collect::<io::Result<Vec<_>>>()?;
    let target = head.first().and_then(|line| line.split(' ').nth(1)).ok_or(io::ErrorKind::InvalidData)?;
    let mut answer = answer(target).with("Request-ID", "0123456789abcdef").with("Connection", "close");
    if !answer.headers.contains("Content-Length") {
        let length = answer.body.len().to_string();
        answer = answer.with("Content-Length", &length);
    }
    stream.write_all(format!("HTTP/1.1 {} Status\r\n{}\r\n", answer.status, answer.headers).as_bytes())?;
    stream.write_all(&answer.body)?;
    stream.flush()
}

fn regular(kind: Kind, collateral: &Value, target: &str) -> Answer {
    let is_pccs = matches!(kind, Kind::Pccs | Kind::PccsWithTls);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let parameter = |name: &str| query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    let field = |name: &str| collateral[name].as_str().unwrap();
    let chain = |part: &str| {
        utf8_percent_encode(field(&format!("{part}_issuer_chain")), NON_ALPHANUMERIC).to_string()
    };
    let signed = |name: &str, part: &str| {
        let signature = field(&format!("{part}_signature"));
        Answer::new(200, format!(r#"{{"{name}":{},"signature":"{signature}"}}"#, field(part)))
    };
    let crl = |part: &str, as_der: bool| match hex::decode(field(part)).unwrap() {
        _ if is_pccs => Answer::new(200, field(part)),
        der if as_der && kind == Kind::Pcs => Answer::new(200, der),
        der => Answer::new(200, pem::encode(&pem::Pem::new("X509 CRL", der))),
    };
    match path {
        _ if !matches!(parameter("update"), None | Some("early" | "standard")) => Answer::new(400, ""),
        "/tdx/certification/v4/tcb" => match parameter("fmspc").filter(|fmspc| fmspc.len() == 12) {
            None => Answer::new(400, ""),
            Some(fmspc) if field("tcb_info").to_lowercase().contains(&fmspc.to_lowercase()) => {
                let header = if is_pccs { "SGX-TCB-Info-Issuer-Chain" } else { "TCB-Info-Issuer-Chain" };
                signed("tcbInfo", "tcb_info").with(header, &chain("tcb_info"))
            }
            Some(_) => Answer::new(404, ""),
        },
        "/tdx/certification/v4/qe/identity" => signed("enclaveIdentity", "qe_identity")
            .with("SGX-Enclave-Identity-Issuer-Chain", &chain("qe_identity")),
        "/sgx/certification/v4/pckcrl" => match parameter("ca") {
            Some("platform" | "processor") => crl("pck_crl", parameter("encoding") == Some("der"))
                .with("SGX-PCK-CRL-Issuer-Chain", &chain("pck_crl")),
            _ => Answer::new(400, ""),
        },
        "/sgx/certification/v4/rootcacrl" if is_pccs => crl("root_ca_crl", true),
        "/IntelSGXRootCA.der" if !is_pccs => crl("root_ca_crl", true),
        _ => Answer::new(404, ""),
    }
}

/// An Ed25519 key that repeats one byte.
struct Key {
    secret: PrivateKeyDer<'static>,
    signing: Arc<dyn rustls::sign::SigningKey>,
    public: Vec<u8>,
}

impl Key {
    fn new(seed: u8) -> Self {
        let pkcs8 = [hex::decode("302e020100300506032b657004220420").unwrap(), vec![seed; 32]].concat();
        let secret = PrivateKeyDer::Pkcs8(pkcs8.into());
        let signing = ring::sign::any_supported_type(&secret).unwrap();
        let public = signing.public_key().unwrap().last_chunk::<32>().unwrap().to_vec();
        Self { secret, signing, public }
    }
}

impl PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ED25519
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signer = self.signing.choose_scheme(&[SignatureScheme::ED25519]);
        signer.and_then(|signer| signer.sign(message).ok()).ok_or(rcgen::Error::RemoteKeyError)
    }
}

fn template(name: &str, is_ca: IsCa) -> CertificateParams {
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.serial_number, params.is_ca) = (Some(1_u64.into()), is_ca);
    params
}

fn ca_template() -> CertificateParams {
    template("private CA", IsCa::Ca(BasicConstraints::Unconstrained))
}

/// The private CA's certificate, as PEM.
pub(super) fn ca() -> String {
    let certificate = ca_template().self_signed(&Key::new(1)).unwrap();
    pem::encode(&pem::Pem::new("CERTIFICATE", certificate.der().to_vec()))
}

fn tls() -> Arc<ServerConfig> {
    let (key, issuer) = (Key::new(2), Issuer::new(ca_template(), Key::new(1)));
    let certificate = template("PCCS", IsCa::NoCa).signed_by(&key, &issuer).unwrap();
    #[expect(deprecated, reason = "nodes use this provider")]
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    Arc::new(config.with_single_cert(vec![certificate.der().clone()], key.secret).unwrap())
}
