//! The names, addresses and output format, which every role has.

use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_facts::variable::{
    ADVERTISE, BOOTSTRAP, FORMAT, INSTANCE, METRICS, PROXY, STRANGERS_MAX, UNIVERSE,
};

use super::descriptor::{Descriptor, address_hints};
use super::reader::Reader;
use super::value::has_no_port;
use super::{Format, PeerAddress, ProxySettings, ProxySource, Warning, is_hidden, is_wildcard};
use crate::connection::limits;
use crate::connection::transport::Address;

impl Reader<'_> {
    pub(super) fn instance(&mut self) -> Option<Instance> {
        let instance = self.required(INSTANCE).and_then(|name| match Instance::new(name) {
            Ok(instance) => Some(instance),
            Err(error) => {
                self.refuse(INSTANCE, format!("a name like acme.mixer.mainnet ({error})"));
                None
            }
        });
        self.seen(INSTANCE);
        instance
    }

    pub(super) fn universe_name(&mut self) -> String {
        let universe_name = self.text(UNIVERSE).unwrap_or_default().to_owned();
        if universe_name.chars().any(|c| is_hidden(c) || c.is_whitespace()) {
            self.refuse(UNIVERSE, "a name without spaces".to_owned());
        }
        universe_name
    }

    /// The peers to dial first. A client adds the addresses in its descriptor, after the configured ones.
    pub(super) fn bootstrap(
        &mut self,
        descriptor: Option<&Descriptor>,
        me: Option<PeerId>,
    ) -> Vec<PeerAddress> {
        let mut bootstrap = self.peers(BOOTSTRAP);
        if let (Some(descriptor), Role::Client) = (descriptor, self.role) {
            let hints = address_hints(&descriptor.operators);
            bootstrap.retain(|first| !hints.contains(first));
            bootstrap.extend(hints);
        }
        if bootstrap.iter().any(|first| Some(first.peer) == me) {
            self.warnings.push(Warning::OwnBootstrap);
        }
        bootstrap
    }

    pub(super) fn advertise(&mut self) -> Option<Address> {
        let advertise = self.address(ADVERTISE);
        if advertise.as_ref().is_some_and(|address| is_wildcard(address) || has_no_port(address)) {
            self.refuse(
                ADVERTISE,
                "an address of this machine, with a port, at which other nodes can reach this node"
                    .to_owned(),
            );
        }
        advertise
    }

    pub(super) fn proxy(&mut self) -> ProxySettings {
        let mut settings = ProxySettings::default();
        let Some(text) = self.text(PROXY) else { return settings };
        if self.role != Role::Client {
            return settings;
        }
        match text.parse() {
            Ok(choice) => settings.sources.push(ProxySource { name: PROXY.to_owned(), choice: Ok(choice) }),
            Err(mistake) => self.errors.push(mistake),
        }
        settings
    }

    /// The limit on connections from unregistered peers.
    pub(super) fn strangers_max(&mut self) -> u32 {
        let strangers_max = self.number(STRANGERS_MAX).unwrap_or_default();
        if strangers_max > limits::STRANGERS_MOST {
            let most = limits::STRANGERS_MOST;
            self.refuse(
                STRANGERS_MAX,
                format!(
                    "a whole number from 1 to {most}: the remaining connections are reserved for \
                     registered nodes"
                ),
            );
        }
        strangers_max
    }

    pub(super) fn metrics(&mut self) -> Option<Address> {
        let metrics = self.address(METRICS);
        if let Some(address) = &metrics
            && is_wildcard(address)
        {
            self.warnings.push(Warning::MetricsOnWildcard { address: address.clone() });
        }
        metrics
    }

    pub(super) fn format(&mut self) -> Format {
        match self.text(FORMAT) {
            Some("human") => Format::Human,
            Some("json") => Format::Json,
            Some(_) | None => {
                self.refuse(FORMAT, "human or json".to_owned());
                Format::Human
            }
        }
    }
}
