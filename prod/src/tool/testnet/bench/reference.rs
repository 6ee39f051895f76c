//! The reference for the aggregator's cost: the traffic of a round on quinn, without the protocol.
//!
//! Each client has one socket and one stream. In every round, the server sends it a 200-byte header, receives a vector,
//! and sends back the XOR of all vectors. TLS and the socket buffers are a node's; QUIC has quinn's defaults, without
//! the idle timeout. The server is a child process, so that its CPU time is accounted separately. It starts a round for
//! each line on standard input, and exits when that closes.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use clap::value_parser;
use quinn::{ClientConfig, Endpoint, EndpointConfig, Incoming, ServerConfig, TokioRuntime, TransportConfig};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::layout::fold::Fold;
use zipnet_core::layout::params::VECTOR_BYTES_MAX;
use zipnet_operator::error::{CliError, Context as _, Outcome};
use zipnet_process::terminal;
use zipnet_transport::network::{bind_socket, tls};
use zipnet_transport::system::random;

use super::Shape;
use super::generator::CONNECTING_MAX;
use super::usage::{cpu_time, resident_kib};
use super::workers::{Workers, bind_client};

/// The hidden subcommand that runs the server.
pub(super) const COMMAND: &str = "bare-quinn";

const HEADER: [u8; 200] = [0; 200];

/// The resources that the reference server used.
pub(super) struct Reference {
    /// Its CPU time in the measured rounds.
    pub(super) cpu: Duration,
    /// How much it has grown since it had no clients.
    pub(super) kib: f64,
}

/// Runs `warm_up` rounds and then the measured `rounds`. Fails if a connection or a round takes longer than `patience`.
pub(super) async fn measure(
    shape: Shape,
    warm_up: usize,
    rounds: usize,
    patience: Duration,
) -> Result<Reference, CliError> {
    let workers = Workers::new()?;
    let measured = run_rounds(shape, warm_up, rounds, patience, &workers).await;
    workers.stop().await;
    measured.context("the bare quinn reference failed")
}

async fn run_rounds(
    shape: Shape,
    warm_up: usize,
    rounds: usize,
    patience: Duration,
    workers: &Workers,
) -> Result<Reference, CliError> {
    let (clients, vector_bytes) = (shape.clients, shape.params.vector_bytes());
    let mut server = tokio::process::Command::new(std::env::current_exe()?)
        .args(["bench", COMMAND, &clients.to_string(), &vector_bytes.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()?;
    let (Some(process), Some(mut input), Some(output)) =
        (server.id(), server.stdin.take(), server.stdout.take())
    else {
        unreachable!("it has just started, with both pipes")
    };
    let address = timeout(patience, BufReader::new(output).lines().next_line()).await??;
    let address: SocketAddr = address.ok_or("its server did not start")?.parse()?;
    let idle_kib = resident_kib(process)?;

    let mut config = ClientConfig::new(Arc::new(tls::client(&identity())));
    config.transport_config(transport());
    let (done, mut reports) = mpsc::unbounded_channel();
    let mut wait_for = async |count: usize| {
        for _ in 0..count {
            timeout(patience, reports.recv()).await?.expect("a sender is still here")?;
        }
        Ok::<_, CliError>(())
    };
    // Each client reports once when it is connected, and once per round.
    let expected = (1..=clients as u64).fold(0, |sum, mark| sum ^ mark);
    for number in 0..clients {
        wait_for(usize::from(number >= CONNECTING_MAX)).await?;
        let _runtime = workers.handle().enter();
        let mut endpoint = bind_client(number, |source| endpoint(source, None))?;
        endpoint.set_default_client_config(config.clone());
        let client = Client { endpoint, address, vector_bytes, mark: number as u64 + 1, expected };
        let done = done.clone();
        drop(tokio::spawn(async move { drop(done.send(client.run(&done).await)) }));
    }
    wait_for(clients.min(CONNECTING_MAX)).await?;

    let (mut before, mut loaded_kib) = (Duration::ZERO, idle_kib);
    // The first round also opens the streams.
    for round in 0..=warm_up + rounds {
        let next = Instant::now() + shape.period;
        input.write_all(b"\n").await?;
        wait_for(clients).await?;
        sleep_until(next).await;
        loaded_kib = loaded_kib.max(resident_kib(process)?);
        if round == warm_up {
            before = cpu_time(process)?;
        }
    }
    let cpu = cpu_time(process)?.saturating_sub(before);
    server.kill().await?;
    Ok(Reference { cpu, kib: loaded_kib - idle_kib })
}

struct Client {
    endpoint: Endpoint,
    address: SocketAddr,
    vector_bytes: usize,
    /// The last eight bytes of its vector.
    mark: u64,
    /// The XOR of all marks.
    expected: u64,
}

impl Client {
    /// Takes part in rounds until an error occurs.
    async fn run(self, done: &mpsc::UnboundedSender<Result<(), CliError>>) -> Result<(), CliError> {
        let connection = self.endpoint.connect(self.address, tls::SERVER_NAME)?.await?;
        done.send(Ok(()))?;
        let (mut send, mut receive) = connection.accept_bi().await?;
        let (mut header, mut result) = (HEADER, vec![0; self.vector_bytes]);
        let mark = self.mark.to_be_bytes();
        let vector = Bytes::from([&result[mark.len()..], &mark].concat());
        loop {
            receive.read_exact(&mut header).await?;
            send.write_chunk(vector.clone()).await?;
            receive.read_exact(&mut result).await?;
            if !result.ends_with(&self.expected.to_be_bytes()) {
                return Err("a client received a wrong XOR".into());
            }
            done.send(Ok(()))?;
        }
    }
}

/// Run the reference server for bench load.
#[derive(clap::Args)]
#[command(hide = true)]
pub(crate) struct Arguments {
    #[arg(value_parser = value_parser!(u16).range(1..))]
    clients: u16,
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(VECTOR_BYTES_MAX)))]
    vector_bytes: u32,
}

/// Runs the server, and prints its address.
pub(super) async fn serve(arguments: &Arguments) -> Outcome {
    let clients = usize::from(arguments.clients);
    let vector_bytes = arguments.vector_bytes as usize;
    let failed = "the bare quinn server failed";
    let mut config = ServerConfig::with_crypto(Arc::new(tls::server(&identity())));
    config.transport_config(transport());
    let endpoint = endpoint((Ipv4Addr::LOCALHOST, 0).into(), Some(config)).context(failed)?;
    terminal::to_stdout(&format!("{}\n", endpoint.local_addr().context(failed)?));
    // A clone of a receiver that is never read misses no round, however late its connection arrives.
    let ((open, opened), (publish, result)) = (watch::channel(()), watch::channel(Bytes::new()));
    let server = Arc::new(Server {
        clients,
        vector_bytes,
        fold: Mutex::new((Fold::new(vector_bytes), 0)),
        opened,
        publish,
        result,
    });
    drop(tokio::spawn(async move {
        while let Some(incoming) = endpoint.accept().await {
            // The client notices an error as a closed connection.
            drop(tokio::spawn(Arc::clone(&server).serve(incoming)));
        }
    }));
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while lines.next_line().await.context(failed)?.is_some() {
        open.send_replace(());
    }
    Ok(0)
}

struct Server {
    clients: usize,
    vector_bytes: usize,
    /// The XOR so far, and the number of vectors in it.
    fold: Mutex<(Fold, usize)>,
    opened: watch::Receiver<()>,
    publish: watch::Sender<Bytes>,
    result: watch::Receiver<Bytes>,
}

impl Server {
    async fn serve(self: Arc<Self>, incoming: Incoming) -> Result<(), CliError> {
        let (mut send, mut receive) = incoming.await?.open_bi().await?;
        let (mut opened, mut result) = (self.opened.clone(), self.result.clone());
        let mut vector = vec![0; self.vector_bytes];
        loop {
            opened.changed().await?;
            send.write_all(&HEADER).await?;
            receive.read_exact(&mut vector).await?;
            self.add(&vector);
            result.changed().await?;
            let sum = result.borrow_and_update().clone();
            send.write_chunk(sum).await?;
        }
    }

    /// Adds a vector, and publishes the XOR if it was the last one.
    fn add(&self, vector: &[u8]) {
        let (fold, count) = &mut *self.fold.lock().unwrap_or_else(PoisonError::into_inner);
        fold.add(vector).expect("the buffer has the vector's length");
        *count = (*count + 1) % self.clients;
        if *count == 0 {
            self.publish
                .send_replace(core::mem::replace(fold, Fold::new(self.vector_bytes)).into_body().into());
        }
    }
}

fn identity() -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes(random()))
}

fn transport() -> Arc<TransportConfig> {
    let mut transport = TransportConfig::default();
    transport.max_idle_timeout(None);
    Arc::new(transport)
}

fn endpoint(address: SocketAddr, server: Option<ServerConfig>) -> std::io::Result<Endpoint> {
    Endpoint::new(EndpointConfig::default(), server, bind_socket(address)?, Arc::new(TokioRuntime))
}
