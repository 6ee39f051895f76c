//! Whether auditing ten times as many rounds takes at most twice the memory.
//!
//! `cargo bench -p zipnet-reports --bench audit` runs it, on Linux. It writes the signed logs of three servers and an
//! aggregator to a temporary folder, audits them in a child process, and fails if peak memory more than doubles.
#![expect(clippy::print_stdout, reason = "prints what it measured")]

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{env, io};

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::signatures::checkpoint::Note;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round, StoreId};
use zipnet_facts::{Account, Fact, RoundEnd};
use zipnet_reports::audit::{Audit, Expected, Input, Judgement};
use zipnet_reports_format::Exit;
use zipnet_reports_format::audit_log::{Entry, Header, SUFFIX, Writer};

const ROUNDS: u64 = 5_000;
const LOG: LogId = LogId([9; 32]);

/// The default round period. A node signs its log about every second round.
const PERIOD_MICROS: u64 = 3_000_000;

/// The size at which a node begins another file.
const FILE_BYTES: u64 = 8 << 20;

/// Raft entries of a round: the header, 3 signatures, the aggregate, 3 partials, and 3 signatures of the record.
const ENTRIES: u64 = 11;

fn main() -> Result<(), Box<dyn Error>> {
    if let Some(folder) = env::args_os().skip_while(|argument| argument != "--audit").nth(1) {
        return audit(Path::new(&folder));
    }
    let (few, many) = (measure(ROUNDS)?, measure(10 * ROUNDS)?);
    let (memory, time) = (many.0 / few.0, many.1 / few.1);
    println!("ten times the rounds: {memory:.2} times the memory, {time:.1} times the time");
    assert!(memory <= 2.0, "memory has more than doubled");
    Ok(())
}

/// The peak memory of an audit in MiB, and its time in seconds.
fn measure(rounds: u64) -> Result<(f64, f64), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    write_logs(folder.path(), rounds)?;
    let (mut command, start) = (Command::new(env::current_exe()?), Instant::now());
    let child = command.arg("--audit").arg(folder.path()).stderr(Stdio::inherit()).output()?;
    let seconds = start.elapsed().as_secs_f64();
    assert!(child.status.success(), "the audit failed");
    let output = String::from_utf8(child.stdout)?;
    let (kib, coverage) = output.trim().split_once('\n').ok_or("the audit printed no result")?;
    assert_eq!(coverage, format!("3 of 3 servers, rounds r1 to r{rounds}, smallest anonymity set 8"));
    let (mib, files) = (kib.parse::<f64>()? / 1024.0, fs::read_dir(folder.path())?.count());
    println!("{rounds:>6} rounds in {files:>2} files: {mib:.1} MiB, {seconds:.1} s");
    Ok((mib, seconds))
}

/// Runs in the child process. Prints its peak memory in KiB, and what the audit covered.
fn audit(folder: &Path) -> Result<(), Box<dyn Error>> {
    let inputs = fs::read_dir(folder)?.map(|file| file.map(|file| Input { path: file.path(), bytes: None }));
    let inputs = inputs.collect::<io::Result<Vec<_>>>()?;
    let audit = Audit::of(&inputs, Vec::new(), &Expected::default(), None)?;
    let is_witnessed =
        audit.checks.iter().any(|it| it.name == "witnesses" && it.judgement == Judgement::Verified);
    assert!(audit.exit() == Exit::Held && is_witnessed, "{audit:#?}");
    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1).ok_or("no VmHWM")?;
    println!("{peak}\n{}", audit.coverage);
    Ok(())
}

fn write_logs(folder: &Path, rounds: u64) -> io::Result<()> {
    let roles = [Role::Server, Role::Server, Role::Server, Role::Aggregator];
    let nodes = (1..).zip(roles).map(|(number, role)| Node::start(folder, number, role));
    let mut nodes = nodes.collect::<io::Result<Vec<_>>>()?;
    let peers: Vec<_> = nodes.iter().map(|node| node.header.node).collect();
    let (servers, aggregator) = (&peers[..3], peers[3]);
    for (node, store) in nodes[..3].iter_mut().zip(1..) {
        let (voters, stores) = (servers.to_vec(), (1..=3).map(StoreId).collect());
        node.tell(&[
            Fact::Opened { store: StoreId(store), last_log: None, term: 0 },
            Fact::Leader { leader: Some(servers[0]), store: Some(StoreId(1)), term: 1, local: store == 1 },
            Fact::MembersChanged { index: 0, voters, stores, learners: Vec::new(), joint: false },
            Fact::LogStarted { log: LOG },
        ])?;
    }
    for number in 1..=rounds {
        let (of_server, of_aggregator) = facts(number, servers, aggregator);
        for node in &mut nodes {
            node.at = number * PERIOD_MICROS;
            node.tell(if node.header.role == Role::Server { &of_server } else { &of_aggregator })?;
        }
        if number.is_multiple_of(2) {
            for (place, peer) in peers.iter().enumerate() {
                let witnessed =
                    [Fact::Witnessed { peer: *peer, checkpoint: nodes[place].checkpoint(folder)? }];
                for witness in nodes[..3].iter_mut().filter(|node| node.header.node != *peer) {
                    witness.tell(&witnessed)?;
                }
            }
        }
    }
    nodes.iter_mut().try_for_each(|node| node.writer.flush().map(drop))
}

/// What each server logs of a round, and what the aggregator does.
fn facts(number: u64, servers: &[PeerId], aggregator: PeerId) -> (Vec<Fact>, Vec<Fact>) {
    let hash =
        |what: &str, number: u64| Digest(*blake3::hash(format!("{what} {number}").as_bytes()).as_bytes());
    let (log, round, first, participants) = (LOG, Round(number), number * ENTRIES, 8);
    let [header, aggregate, record] = ["header", "aggregate", "record"].map(|what| hash(what, number));
    let previous = if number == 1 { Digest::default() } else { hash("record", number - 1) };
    let mut facts = Vec::new();
    for (step, index) in (first..first + ENTRIES).enumerate() {
        facts.push(Fact::Appended { index, term: 1 });
        match step {
            0 => facts.extend([
                Fact::RoundOpened {
                    log,
                    round,
                    index,
                    header,
                    servers: servers.to_vec(),
                    clients: participants,
                    min_participants: 2,
                    aggregator,
                },
                Fact::HeaderSigned { round, header },
            ]),
            3 => facts.push(Fact::RoundLive { round, header, refused: 0 }),
            4 => facts.extend([
                Fact::AggregateApplied { round, index, header, aggregate, participants },
                Fact::PartialMade { log, round, header, aggregate, participants, floor: 2 },
                Fact::PartialSubmitted { index },
            ]),
            5..=7 => facts.push(Fact::PartialApplied {
                round,
                index,
                header,
                aggregate,
                server: servers[step - 5],
            }),
            10 => facts.push(Fact::RecordConfirmed { round, record }),
            _ => {}
        }
        if step == 7 {
            let [servers, signed, partials] = [servers; 3].map(<[PeerId]>::to_vec);
            let end = RoundEnd {
                log,
                round,
                index,
                term: Some(1),
                header,
                record,
                previous,
                participants,
                servers,
                signed,
                partials,
            };
            facts.push(Fact::RoundFinalized { end });
        }
        facts.push(Fact::EntryApplied { index, term: 1, digest: hash("entry", index) });
    }
    (facts, vec![Fact::AggregateForwarded { round, participants }])
}

/// Writes the files of one process.
struct Node {
    header: Header,
    identity: Identity,
    writer: Writer<File>,
    /// The number and the time of the next fact.
    seq: u64,
    at: u64,
}

impl Node {
    fn start(folder: &Path, number: u8, role: Role) -> io::Result<Self> {
        let identity = Identity::from_secret(&NodeSecret::from_bytes([number; 32]));
        let header = Header {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            instance: "acme.bench".to_owned(),
            node: identity.peer(),
            role,
            process: format!("{number:016x}"),
            file: 0,
            settings: BTreeMap::new(),
            previous: None,
        };
        let writer = Writer::new(File::create(path(folder, &header))?, &header, identity.clone())?;
        Ok(Self { header, identity, writer, seq: 0, at: 0 })
    }

    fn tell(&mut self, facts: &[Fact]) -> io::Result<()> {
        for fact in facts {
            let (process, node) = (self.header.process.clone(), Some(self.header.node));
            let account = Account { process, seq: self.seq, node, fact: fact.clone() };
            self.writer.tell(&Entry { at: self.at, account })?;
            (self.seq, self.at) = (self.seq + 1, self.at + 1_000);
        }
        Ok(())
    }

    /// Signs the file, and begins the next one if it is full. Returns the note for the witnesses.
    fn checkpoint(&mut self, folder: &Path) -> io::Result<String> {
        let (checkpoint, signature) = self.writer.flush()?;
        if fs::metadata(path(folder, &self.header))?.len() >= FILE_BYTES {
            self.header.file += 1;
            self.header.previous = Some(self.writer.chain());
            let file = File::create(path(folder, &self.header))?;
            self.writer = Writer::new(file, &self.header, self.identity.clone())?;
        }
        Ok(Note { checkpoint, signatures: vec![(self.header.node, signature)] }.to_string())
    }
}

fn path(folder: &Path, header: &Header) -> PathBuf {
    folder.join(format!("{}-{:04}{SUFFIX}", header.process, header.file))
}
