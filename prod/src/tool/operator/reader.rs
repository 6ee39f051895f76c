//! The reader through which a command sends a statement.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinHandle;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::Config;
use zipnet_link::connection::transport::{Address, Connection as _, Link as _};
use zipnet_link::control::{Exit, Handle};
use zipnet_operator::error::CliError;
use zipnet_operator::system::Pending;
use zipnet_operator::tools::{Observer, Reader};
use zipnet_transport::client::Embedded;
use zipnet_transport::network::QuicLink;

pub(super) struct EmbeddedReader {
    handle: Handle,
    link: QuicLink,
    task: Cell<Option<JoinHandle<Exit>>>,
}

impl EmbeddedReader {
    pub(super) fn start(config: Config, observer: Observer) -> Result<Self, CliError> {
        let node = Embedded::new(config, &BTreeMap::new())?;
        let link = node.link.clone();
        let (handle, task) = node.spawn(Arc::new(move |event| observer(&event)), Box::new(|_| {}));
        Ok(Self { handle, link, task: Cell::new(Some(task)) })
    }
}

impl Reader for EmbeddedReader {
    fn handle(&self) -> &Handle {
        &self.handle
    }

    fn offer<'a>(&'a self, statement: &'a Statement) -> Pending<'a, Option<bool>> {
        Box::pin(async { Some(self.handle.offer_statement(statement.clone()).await? == Ok(true)) })
    }

    fn reaches<'a>(&'a self, server: PeerId, address: &'a str) -> Pending<'a, bool> {
        Box::pin(async move {
            let dialed = self.link.dial_for(&Address(address.to_owned()), &[server]).await;
            dialed.inspect(|connection| connection.close(0)).is_ok()
        })
    }

    fn proxy_failure(&self) -> Option<String> {
        self.link.proxy_failure()
    }

    fn exit(&self) -> Pending<'_, Result<Exit, CliError>> {
        Box::pin(async { Ok(self.task.take().expect("it is awaited once").await?) })
    }
}
