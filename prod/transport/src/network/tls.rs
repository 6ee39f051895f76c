//! TLS 1.3 with raw public keys (RFC 7250). A node's key is its [`PeerId`], so there is no chain or name to verify.
//!
//! No certificate is parsed. The handshake proves that the peer holds its key; the hello exchange that follows decides
//! whether to admit it. The dialling end shows its own key only after it has accepted that of the other end.

use std::sync::{Arc, LazyLock, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption, WantsClientCert};
use rustls::crypto::ring::kx_group;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoClientAuth, NoServerSessionStorage};
use rustls::sign::CertifiedKey;
use rustls::{
    AlertDescription, CertificateError, ConfigBuilder, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, SignatureScheme,
};
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::ALPN;

use super::hybrid::X25519MlKem768;

/// A placeholder for the server name that TLS requires. Peers are identified by their keys.
pub const SERVER_NAME: &str = "zipnet";

/// The ALPN id of a tunnel, which names the format of its frames.
const TUNNEL_PROTOCOL: &[u8] = b"zipnet-tcp/1";

/// The DER prefix of an ed25519 `SubjectPublicKeyInfo` (RFC 8410). The 32-byte key follows it.
const SPKI_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The DER prefix of an ed25519 PKCS#8 private key (RFC 8410). The 32-byte seed follows it.
const PKCS8_PREFIX: [u8; 16] =
    [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];

/// The TLS configuration for inbound connections.
#[must_use]
pub fn server(identity: &Identity) -> quinn::crypto::rustls::QuicServerConfig {
    quinn::crypto::rustls::QuicServerConfig::try_from(server_config(identity)).expect(SUPPORTED)
}

fn server_config(identity: &Identity) -> rustls::ServerConfig {
    let mut config = server_with(identity, Arc::new(AnyKey));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config
}

fn server_with(identity: &Identity, verifier: Arc<dyn ClientCertVerifier>) -> rustls::ServerConfig {
    let mut config = rustls::ServerConfig::builder_with_provider(link_provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect(SUPPORTED)
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(certified(identity))));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config
}

/// The TLS configuration for an outbound connection to any peer.
#[must_use]
pub fn client(identity: &Identity) -> quinn::crypto::rustls::QuicClientConfig {
    quinn::crypto::rustls::QuicClientConfig::try_from(client_config(identity)).expect(SUPPORTED)
}

/// The configuration of one outbound connection, which only a wanted peer can complete.
pub(super) fn client_for(
    base: &rustls::ClientConfig,
    wanted: &Arc<WantedKeys>,
    transport: &Arc<quinn::TransportConfig>,
) -> quinn::ClientConfig {
    let mut tls = base.clone();
    tls.dangerous().set_certificate_verifier(Arc::<WantedKeys>::clone(wanted));
    let tls = quinn::crypto::rustls::QuicClientConfig::try_from(tls).expect(SUPPORTED);

    let mut config = quinn::ClientConfig::new(Arc::new(tls));
    config.transport_config(Arc::clone(transport));
    config
}

pub(super) fn client_config(identity: &Identity) -> rustls::ClientConfig {
    let key = Arc::new(AlwaysResolvesClientRawPublicKeys::new(certified(identity)));
    let mut config = client_builder().with_client_cert_resolver(key);
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = Resumption::disabled();
    config
}

/// The configuration of the accepting end of a tunnel, which asks for no key.
pub(super) fn tunnel_server(identity: &Identity) -> rustls::ServerConfig {
    let mut config = server_with(identity, Arc::new(NoClientAuth));
    config.alpn_protocols = vec![TUNNEL_PROTOCOL.to_vec()];
    config
}

/// The configuration of the dialling end of a tunnel. Only the QUIC handshake inside it authenticates the peers.
pub(super) fn tunnel_client() -> rustls::ClientConfig {
    let mut config = client_builder().with_no_client_auth();
    config.alpn_protocols = vec![TUNNEL_PROTOCOL.to_vec()];
    config.resumption = Resumption::disabled();
    config
}

fn client_builder() -> ConfigBuilder<rustls::ClientConfig, WantsClientCert> {
    rustls::ClientConfig::builder_with_provider(link_provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect(SUPPORTED)
        .dangerous()
        .with_custom_certificate_verifier(WantedKeys::new(&[]))
}

/// The authenticated peer, or `None` if it presented no ed25519 key.
pub(super) fn peer(connection: &quinn::Connection) -> Option<PeerId> {
    let certificates = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    raw_key(certificates.first()?).map(PeerId)
}

/// Why a handshake has failed, for an operator.
pub(super) fn explain(failure: &quinn::ConnectionError) -> String {
    if is_other_release(failure) {
        "it runs a release that cannot link with this one; upgrade the older of the two".to_owned()
    } else {
        failure.to_string()
    }
}

/// Whether either end has found no protocol id or key exchange in common.
pub(super) fn is_other_release(failure: &quinn::ConnectionError) -> bool {
    let code = match failure {
        quinn::ConnectionError::ConnectionClosed(close) => close.error_code,
        quinn::ConnectionError::TransportError(error) => error.code,
        _ => return false,
    };
    let mismatches = [AlertDescription::NoApplicationProtocol, AlertDescription::HandshakeFailure];
    mismatches.map(|alert| quinn::TransportErrorCode::crypto(alert.into())).contains(&code)
}

const SUPPORTED: &str = "the provider has what TLS 1.3 and QUIC need";

/// The algorithms of links, whose only key exchange is the post-quantum one.
#[must_use]
pub fn link_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { kx_groups: vec![&X25519MlKem768], ..Arc::unwrap_or_clone(provider()) })
}

/// ring's algorithms, with the post-quantum key exchange first. Web servers may lack that one.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    #[expect(deprecated, reason = "it is deprecated for lacking the key exchange that is added here")]
    let mut provider = ring::default_provider();
    provider.kx_groups = vec![&X25519MlKem768, kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    Arc::new(provider)
}

fn certified(identity: &Identity) -> Arc<CertifiedKey> {
    let mut pkcs8 = zeroize::Zeroizing::new([0; 48]);
    let (prefix, seed) = pkcs8.split_at_mut(PKCS8_PREFIX.len());
    prefix.copy_from_slice(&PKCS8_PREFIX);
    seed.copy_from_slice(identity.seed().as_slice());
    let key = PrivatePkcs8KeyDer::from(pkcs8.as_slice());
    let key = ring::sign::any_eddsa_type(&key).expect("every 32 bytes are the seed of an ed25519 key");
    let public = [SPKI_PREFIX.as_slice(), identity.peer().as_bytes()].concat();
    Arc::new(CertifiedKey::new(vec![CertificateDer::from(public)], key))
}

fn raw_key(certificate: &CertificateDer<'_>) -> Option<[u8; 32]> {
    certificate.strip_prefix(&SPKI_PREFIX)?.try_into().ok()
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
        LazyLock::new(|| provider().signature_verification_algorithms);
    *ALGORITHMS
}

/// Accepts every ed25519 key whose owner signs the handshake.
#[derive(Debug)]
struct AnyKey;

impl AnyKey {
    fn check(end_entity: &CertificateDer<'_>, more: &[CertificateDer<'_>]) -> Result<PeerId, Error> {
        match raw_key(end_entity) {
            Some(key) if more.is_empty() => Ok(PeerId(key)),
            Some(_) | None => Err(Error::InvalidCertificate(CertificateError::BadEncoding)),
        }
    }

    fn verify(
        message: &[u8],
        key: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(key.as_ref());
        verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms())
    }
}

fn only_tls13() -> Error {
    Error::PeerIncompatible(PeerIncompatible::Tls13RequiredForQuic)
}

/// Accepts only the keys of the peers that one dial is for.
#[derive(Debug)]
pub(super) struct WantedKeys {
    /// Any peer will do if this is empty.
    peers: Vec<PeerId>,
    refused: OnceLock<PeerId>,
}

impl WantedKeys {
    pub(super) fn new(peers: &[PeerId]) -> Arc<Self> {
        Arc::new(Self { peers: peers.to_vec(), refused: OnceLock::new() })
    }

    /// The first other key that was presented.
    pub(super) fn refused(&self) -> Option<PeerId> {
        self.refused.get().copied()
    }
}

impl ServerCertVerifier for WantedKeys {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let peer = AnyKey::check(end_entity, intermediates)?;
        if self.peers.is_empty() || self.peers.contains(&peer) {
            return Ok(ServerCertVerified::assertion());
        }

        self.refused.get_or_init(|| peer);
        Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(only_tls13())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        AnyKey::verify(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for AnyKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Self::check(end_entity, intermediates).map(|_| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(only_tls13())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Self::verify(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use rustls::NamedGroup;
    use zipnet_core::crypto::key::NodeSecret;

    use super::*;

    /// A session ticket would let its holder reconnect without the key, and early data could be replayed.
    #[test]
    fn no_connection_is_resumed_and_none_begins_with_data() {
        let config = server_config(&Identity::from_secret(&NodeSecret::from_bytes([7; 32])));
        assert_eq!((config.send_tls13_tickets, config.max_early_data_size), (0, 0));
        assert!(!config.session_storage.can_cache());
        assert!(!config.ticketer.enabled());
    }

    /// The key exchange that a handshake settles on. If the accepting side asked for another key share, it would cost a
    /// round trip.
    fn group_of(client: rustls::ClientConfig, server: rustls::ServerConfig) -> NamedGroup {
        let name = ServerName::try_from(SERVER_NAME).unwrap();
        let mut dialling = rustls::ClientConnection::new(Arc::new(client), name).unwrap();
        let mut accepting = rustls::ServerConnection::new(Arc::new(server)).unwrap();

        let mut hello = Vec::new();
        dialling.write_tls(&mut hello).unwrap();
        accepting.read_tls(&mut hello.as_slice()).unwrap();
        accepting.process_new_packets().unwrap();
        assert_eq!(accepting.handshake_kind(), Some(rustls::HandshakeKind::Full));

        let mut answer = Vec::new();
        accepting.write_tls(&mut answer).unwrap();
        dialling.read_tls(&mut answer.as_slice()).unwrap();
        dialling.process_new_packets().unwrap();
        assert!(!dialling.is_handshaking());
        dialling.negotiated_key_exchange_group().unwrap().name()
    }

    #[test]
    fn the_first_answer_settles_on_the_hybrid_and_a_classical_offer_is_refused() {
        let identity = Identity::from_secret(&NodeSecret::from_bytes([7; 32]));
        assert_eq!(group_of(client_config(&identity), server_config(&identity)), NamedGroup::X25519MLKEM768);
        assert_eq!(group_of(tunnel_client(), tunnel_server(&identity)), NamedGroup::X25519MLKEM768);

        let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
        let classical = Arc::new(CryptoProvider { kx_groups, ..Arc::unwrap_or_clone(provider()) });
        let client = rustls::ClientConfig::builder_with_provider(classical)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .dangerous()
            .with_custom_certificate_verifier(WantedKeys::new(&[]))
            .with_no_client_auth();
        let name = ServerName::try_from(SERVER_NAME).unwrap();
        let mut hello = Vec::new();
        rustls::ClientConnection::new(Arc::new(client), name).unwrap().write_tls(&mut hello).unwrap();

        let mut accepting = rustls::ServerConnection::new(Arc::new(tunnel_server(&identity))).unwrap();
        accepting.read_tls(&mut hello.as_slice()).unwrap();
        assert_eq!(accepting.process_new_packets().unwrap_err(), PeerIncompatible::NoKxGroupsInCommon.into());
    }
}
