//! A raw QUIC peer for tests, which can present the wrong keys and misuse streams.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ConnectionError, SendStream};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, ResolvesClientCert};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use tokio::time::timeout;

use super::{ANY_PORT, identity};

/// How long a handshake may take.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a stranger waits for what it should not get.
const IN_VAIN: Duration = Duration::from_millis(500);

/// The credentials that a stranger presents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shows {
    /// Its key, as zipnet nodes do.
    Key,
    /// Its key, with the ALPN ids of release 0.1.4.
    KeyForAnotherProtocol,
    /// The key of another node, while it signs with its own.
    AnothersKey,
    /// A certificate.
    Certificate,
    /// Nothing at all.
    Nothing,
}

/// A stranger and its connection with a node.
pub(crate) struct Stranger {
    _endpoint: quinn::Endpoint,
    quic: quinn::Connection,
    streams: Vec<SendStream>,
}

impl Stranger {
    /// Dials a node.
    pub(crate) async fn dial(name: &str, shows: Shows, to: SocketAddr) -> Result<Self, String> {
        let provider = zipnet_transport::network::tls::link_provider();
        let builder = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("it is supported")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Credulous { raw: true }));
        let mut tls = match resolver(name, shows) {
            Some(resolver) => builder.with_client_cert_resolver(resolver),
            None => builder.with_no_client_auth(),
        };
        tls.alpn_protocols = alpn(shows);
        let tls = QuicClientConfig::try_from(tls).expect("TLS 1.3 has what QUIC needs");
        let endpoint = quinn::Endpoint::client(ANY_PORT).expect("loopback has free ports");
        let connecting = endpoint
            .connect_with(quinn::ClientConfig::new(Arc::new(tls)), to, "zipnet")
            .map_err(|error| error.to_string())?;
        let quic = timeout(PATIENCE, connecting).await.map_err(|error| error.to_string())?;
        let quic = quic.map_err(|error| error.to_string())?;
        Ok(Self { _endpoint: endpoint, quic, streams: Vec::new() })
    }

    /// Opens a stream and writes to it, without finishing it.
    pub(crate) async fn says(mut self, bytes: &[u8]) -> Self {
        let stream = timeout(PATIENCE, self.quic.open_uni()).await.expect("the first streams are granted");
        // The node may close the connection before the write is complete.
        if let Ok(mut stream) = stream {
            drop(stream.write_all(bytes).await);
            self.streams.push(stream);
        }
        self
    }

    /// Opens a stream, writes to it and finishes it.
    pub(crate) async fn says_and_ends(self, bytes: &[u8]) -> Self {
        let mut told = self.says(bytes).await;
        if let Some(stream) = told.streams.last_mut() {
            drop(stream.finish());
        }
        told
    }

    /// Writes more to a stream that is already open.
    pub(crate) async fn continues(&mut self, stream: usize, bytes: &[u8]) {
        self.streams[stream].write_all(bytes).await.expect("the stream is open");
    }

    pub(crate) async fn gets_another_stream(&self) -> bool {
        timeout(IN_VAIN, self.quic.open_uni()).await.is_ok()
    }

    pub(crate) async fn gets_a_stream_both_ways(&self) -> bool {
        timeout(IN_VAIN, self.quic.open_bi()).await.is_ok()
    }

    /// Waits for the end of the connection: the code, if it was a node that closed it.
    pub(crate) async fn closed(&self) -> Option<u64> {
        match self.quic.closed().await {
            ConnectionError::ApplicationClosed(close) => Some(close.error_code.into_inner()),
            _ => None,
        }
    }
}

/// Listens with these credentials.
pub(crate) fn server(name: &str, shows: Shows) -> (quinn::Endpoint, SocketAddr) {
    let provider = zipnet_transport::network::tls::link_provider();
    let resolver: Arc<dyn ResolvesServerCert> = match shows {
        Shows::Key | Shows::KeyForAnotherProtocol | Shows::AnothersKey => {
            Arc::new(AlwaysResolvesServerRawPublicKeys::new(raw_key(name, shows)))
        }
        Shows::Certificate | Shows::Nothing => Arc::new(SingleCertAndKey::from(certificate(name))),
    };
    let mut tls = rustls::ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("it is supported")
        .with_client_cert_verifier(Arc::new(Credulous { raw: shows != Shows::Certificate }))
        .with_cert_resolver(resolver);
    tls.alpn_protocols = alpn(shows);
    let tls = QuicServerConfig::try_from(tls).expect("TLS 1.3 has what QUIC needs");
    let config = quinn::ServerConfig::with_crypto(Arc::new(tls));
    let endpoint = quinn::Endpoint::server(config, ANY_PORT).expect("loopback has free ports");
    let address = endpoint.local_addr().expect("it is bound");
    let accepting = endpoint.clone();
    drop(tokio::spawn(async move {
        while let Some(incoming) = accepting.accept().await {
            drop(tokio::spawn(async move {
                if let Ok(quic) = incoming.await {
                    quic.closed().await;
                }
            }));
        }
    }));
    (endpoint, address)
}

fn alpn(shows: Shows) -> Vec<Vec<u8>> {
    match shows {
        Shows::KeyForAnotherProtocol => vec![b"zipnet/2".to_vec(), b"zipnet/1".to_vec()],
        Shows::Key | Shows::AnothersKey | Shows::Certificate | Shows::Nothing => vec![b"zipnet/3".to_vec()],
    }
}

fn resolver(name: &str, shows: Shows) -> Option<Arc<dyn ResolvesClientCert>> {
    match shows {
        Shows::Key | Shows::KeyForAnotherProtocol | Shows::AnothersKey => {
            Some(Arc::new(AlwaysResolvesClientRawPublicKeys::new(raw_key(name, shows))))
        }
        Shows::Certificate => Some(Arc::new(SingleCertAndKey::from(certificate(name)))),
        Shows::Nothing => None,
    }
}

/// An Ed25519 public key in the format of RFC 8410, with the signing key.
fn raw_key(name: &str, shows: Shows) -> Arc<CertifiedKey> {
    let shown = if shows == Shows::AnothersKey { identity("somebody else") } else { identity(name) };
    let mut public = vec![0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];
    public.extend(shown.peer().as_bytes());
    Arc::new(CertifiedKey::new(vec![CertificateDer::from(public)], signing(name)))
}

/// A placeholder certificate. Nodes refuse certificates without parsing them.
fn certificate(name: &str) -> CertifiedKey {
    CertifiedKey::new(vec![CertificateDer::from(b"a certificate".to_vec())], signing(name))
}

fn signing(name: &str) -> Arc<dyn rustls::sign::SigningKey> {
    let mut pkcs8 =
        vec![0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];
    pkcs8.extend(identity(name).seed().as_slice());
    ring::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from(pkcs8)).expect("every seed is a key")
}

/// A verifier that accepts every server.
#[derive(Debug)]
struct Credulous {
    raw: bool,
}

impl ServerCertVerifier for Credulous {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        self.raw
    }
}

impl ClientCertVerifier for Credulous {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        self.raw
    }
}
