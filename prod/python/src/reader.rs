//! A reader that several Python tasks can share. One Rust task owns it, so `status` and `close` work during a read.

use pyo3::prelude::*;
use tokio::sync::{mpsc, oneshot};
use zipnet::{Broadcast, Doubt, Ended, Round, Status};

use crate::config::{Config, position};
use crate::errors;
use crate::inbox::{Inbox, Sender};
use crate::runtime::awaitable;
use crate::values::ToPython;
use crate::warnings::Warnings;

type Item = Result<Broadcast, Doubt>;

enum Request {
    Status(oneshot::Sender<Option<Status>>),
    IsBehind(oneshot::Sender<bool>),
    Close(oneshot::Sender<Result<(), Ended>>),
}

#[pyclass(frozen, module = "zipnet._native")]
pub(crate) struct Reader {
    items: Inbox<Item>,
    requests: mpsc::UnboundedSender<Request>,
}

#[pymethods]
impl Reader {
    #[staticmethod]
    fn connect<'py>(
        py: Python<'py>,
        config: &Config,
        warnings: &Warnings,
        after: Option<&str>,
        from_round: Option<i64>,
        earlier: Vec<String>,
        offline: bool,
    ) -> PyResult<Bound<'py, PyAny>> {
        let mut config = warnings.attach(config);
        if let Some(text) = after {
            config = config.resume_after(position(text)?);
        }
        for text in earlier {
            config = config.earlier_position(position(&text)?);
        }
        if let Some(round) = from_round {
            let negative = |_| errors::config(format!("from_round must not be negative, but is {round}"));
            config = config.from(Round(round.try_into().map_err(negative)?));
        }
        awaitable(py, async move {
            let reader =
                if offline { zipnet::Reader::offline(config) } else { zipnet::Reader::connect(config).await };
            let reader = reader.map_err(errors::connect)?;
            let (items, (requests, received)) = (Inbox::new(), mpsc::unbounded_channel());
            tokio::spawn(serve(reader, items.sender(), received));
            Ok(Self { items, requests })
        })
    }

    fn wait<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.items.wait(py)
    }

    fn take(&self) -> Option<ToPython<Item>> {
        self.items.take().map(ToPython)
    }

    fn status<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let reply = self.ask(Request::Status);
        awaitable(py, async { Ok(reply.await.ok().flatten().map(ToPython)) })
    }

    fn is_behind<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let reply = self.ask(Request::IsBehind);
        awaitable(py, async { Ok(reply.await.unwrap_or_default()) })
    }

    fn close<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let reply = self.ask(Request::Close);
        awaitable(py, async { reply.await.unwrap_or(Ok(())).map_err(errors::stopped) })
    }
}

impl Reader {
    /// The reply is an error if the reader is closed.
    fn ask<T>(&self, request: fn(oneshot::Sender<T>) -> Request) -> oneshot::Receiver<T> {
        let (sender, reply) = oneshot::channel();
        self.requests.send(request(sender)).ok();
        reply
    }
}

async fn serve(
    mut reader: zipnet::Reader,
    items: Sender<Item>,
    mut requests: mpsc::UnboundedReceiver<Request>,
) {
    let mut items = Some(items);
    loop {
        tokio::select! {
            () = forward(&mut reader, items.as_ref()) => items = None,
            request = requests.recv() => match request {
                Some(Request::Status(reply)) => _ = reply.send(reader.status().await),
                Some(Request::IsBehind(reply)) => _ = reply.send(reader.is_behind()),
                Some(Request::Close(reply)) => {
                    reply.send(reader.close().await).ok();
                    return;
                }
                None => return,
            },
        }
    }
}

/// Forwards one item at a time until the stream ends. The backlog stays in the library, which limits it and reports losses.
async fn forward(reader: &mut zipnet::Reader, items: Option<&Sender<Item>>) {
    let Some(items) = items else { return std::future::pending().await };
    loop {
        items.drained().await;
        let Some(item) = reader.next().await else { return };
        items.push(item);
    }
}
