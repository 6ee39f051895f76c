//! The folder of a new node: its secret and its own settings.

use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{ADVERTISE, COMMITTEE_SECRET_FILE, FOUNDER, INSTANCE, SECRET_FILE, STATE_DIR};

use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::{ARCHIVE_OPTIONS, Kind, sockets};
use crate::secret::{fresh_secret, identity};
use crate::system::{Host, Mode};
use crate::writes::Files;

/// A fresh secret and its peer id.
pub(crate) fn fresh_identity(host: &Host) -> (PeerId, String) {
    let secret = fresh_secret(host);
    (identity(&secret).expect("a fresh secret has 64 hexadecimal digits").peer(), secret)
}

impl NodeFolder {
    /// A folder with a secret, the heading by which commands recognize the node, and its own settings. `address` is its
    /// UDP address, or an archive's URL.
    pub(crate) fn create(
        files: &mut Files,
        name: &str,
        instance: &str,
        address: Option<&str>,
        (peer, secret): (PeerId, String),
    ) -> Self {
        let (kind, mut next) =
            (Kind::named(name).expect("a new name begins with its kind"), Configuration::default());
        let (settings, url) = (&mut next.settings, address.filter(|_| kind == Kind::Archive));
        settings.comment(&format!(
            "{name} of {instance}, {}",
            if url.is_some() { "served at" } else { "with the peer id" }
        ));
        settings.comment(url.unwrap_or(&peer.to_string()));
        settings.set(INSTANCE, instance);
        if url.is_some() {
            settings.set(ARCHIVE_OPTIONS.0, ARCHIVE_OPTIONS.1);
        } else {
            settings.set(STATE_DIR, "./state");
            settings.set(SECRET_FILE, "./secret");
            files.write(Path::new(name).join("secret"), secret, Mode::Secret);
        }
        if kind == Kind::Server {
            settings.set(COMMITTEE_SECRET_FILE, "./committee-secret");
        }
        if let Some(address) = address.filter(|_| url.is_none()) {
            settings.set(ADVERTISE, address);
            sockets(address).iter().for_each(|(variable, value)| settings.set(variable, value));
        }
        let (peer, stored) = (url.is_none().then_some(peer), Configuration::default());
        Self { name: name.to_owned(), kind, peer, is_removed: false, is_new: true, stored, next }
    }

    /// Makes this the server that starts the log.
    pub(crate) fn start_the_log(&mut self) {
        self.next.settings.set(FOUNDER, "true");
    }
}
