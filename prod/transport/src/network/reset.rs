//! Lets a restarted node end the connections of its crashed process at once (stateless reset, RFC 9000 section 10.3).
//!
//! Its peers would otherwise wait for the idle timeout before they dial it again. They accept a reset only with a token
//! that the earlier process gave them, so both processes derive the same key.

use std::net::SocketAddr;
use std::sync::Arc;

use quinn::EndpointConfig;
use quinn_proto::RandomConnectionIdGenerator;
use ring::hmac::{self, HMAC_SHA256};
use zipnet_core::crypto::key::Identity;

/// The length of quinn's default connection ids.
const CONNECTION_ID_LEN: usize = 8;

/// The key also depends on the bound address, because any endpoint that has it reveals a token on request.
pub(super) fn endpoint_config(identity: &Identity, bound: SocketAddr) -> EndpointConfig {
    let secret = hmac::Key::new(HMAC_SHA256, &*identity.seed());
    let key = hmac::sign(&secret, format!("zipnet v1 stateless reset {bound}").as_bytes());
    let mut config = EndpointConfig::new(Arc::new(hmac::Key::new(HMAC_SHA256, key.as_ref())));
    // The default generator ignores the ids of another process. With a lasting key, its ids would identify a client.
    config.cid_generator(|| Box::new(RandomConnectionIdGenerator::new(CONNECTION_ID_LEN)));
    config
}
