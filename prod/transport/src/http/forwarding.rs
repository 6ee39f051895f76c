//! Sends an `http://` request to a proxy in absolute form (RFC 9112, section 3.2.2).
//!
//! ureq only tunnels with `CONNECT`, which many proxies allow only for port 443. So the URL is requested as a path on the
//! proxy, and the transport removes the slash that a path must begin with.

use ureq::config::Config;
use ureq::typestate::WithoutBody;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, DefaultConnector, NextTimeout, Transport,
};
use ureq::{Agent, Error, Proxy, RequestBuilder};

use super::{basic, split_user};

pub(super) fn agent(config: Config) -> Agent {
    Agent::with_parts(config, AbsoluteForm(DefaultConnector::new()), DefaultResolver::default())
}

pub(super) fn get(agent: &Agent, proxy: &Proxy, url: &str) -> RequestBuilder<WithoutBody> {
    let scheme = proxy.uri().scheme_str().unwrap_or("http");
    let request = agent.get(format!("{scheme}://{}:{}/{url}", proxy.host(), proxy.port()));
    match proxy.uri().authority().and_then(|authority| split_user(authority.as_str()).0) {
        Some(user) => request.header("Proxy-Authorization", basic(user)),
        None => request,
    }
}

#[derive(Debug)]
struct AbsoluteForm<T>(T);

impl Connector for AbsoluteForm<DefaultConnector> {
    type Out = AbsoluteForm<Box<dyn Transport>>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        chained: Option<()>,
    ) -> Result<Option<Self::Out>, Error> {
        Ok(self.0.connect(details, chained)?.map(AbsoluteForm))
    }
}

impl Transport for AbsoluteForm<Box<dyn Transport>> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.0.buffers()
    }

    fn transmit_output(&mut self, mut amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let output = &mut self.0.buffers().output()[..amount];
        if output.starts_with(b"GET /http://") {
            output.copy_within("GET /".len().., "GET ".len());
            amount -= 1;
        }
        self.0.transmit_output(amount, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.0.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.0.is_open()
    }

    fn is_tls(&self) -> bool {
        self.0.is_tls()
    }
}
