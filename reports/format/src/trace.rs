//! Trace files: one portable file with a run's scenario, seed, build, events as text, choices, and result.
//!
//! The file is text in blocks (`reports/format/src/blocks.rs`) after the line `zipnet trace 2`. The first line is a
//! [`Header`], the last one a result line of the kind `run`, and the lines between are events as in an event log.
//! Version 1 differs in how [effects](crate::effect) and nodes are written.

use std::io::{self, BufReader, Read, Write};

use serde::{Deserialize, Serialize};

use crate::blocks;
use crate::blocks::{Damage, Flaw};
use crate::run::LineError;
use crate::{Build, RunResult};

const MAGIC: &[u8] = b"zipnet trace 2\n";
const MAGIC_1: &[u8] = b"zipnet trace 1\n";
const _: () = assert!(zipnet_facts::formats::TRACE.is_named_by(MAGIC));

/// The detail of the `fault` event that ends a fault of a disk. Stored traces contain it, so it must not change.
pub const DISK_IS_SOUND: &str = "the disk is sound";

/// The most bytes of text in a trace. Readers reject more.
const TEXT_BYTES_MAX: usize = 1 << 30;

/// The first line of a trace, which holds all that is needed to repeat its run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The binary that made the run. Only the same one is certain to reproduce it.
    pub build: Build,
    /// The scenario file, as it was named.
    pub scenario: String,
    /// The text of the scenario file.
    pub text: String,
    /// The seed from which every random choice was derived.
    pub seed: u64,
    /// The defect that was planted, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defect: Option<String>,
    /// Whether one fault was chosen at random, as by `run --strike`.
    #[serde(default)]
    pub strike: bool,
    /// Whether all faults were chosen at random, as by `run --swarm`.
    #[serde(default)]
    pub swarm: bool,
    /// The event from which the trace is complete. Before it, only the simulator's actions and node starts are kept.
    #[serde(default)]
    pub whole_from: u64,
}

/// The first line of a trace, with the part that does not describe the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FirstLine {
    /// What was run.
    #[serde(flatten)]
    pub header: Header,
    /// A digest of the scenario file's location, which tells an edited file from another one with the same relative
    /// path. Traces of 3998179a and earlier releases have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

/// A trace that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// What was run.
    pub header: Header,
    /// The events that could be read, a line each.
    pub events: String,
    /// The result of the run. Missing only if the file is truncated.
    pub result: Option<RunResult>,
    /// Where and how the file is damaged. Everything before that is intact.
    pub damage: Option<Damage>,
}

/// Why a trace file cannot be used at all.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// It cannot be read.
    #[error(transparent)]
    Io(io::Error),
    /// It is not a trace, or has an unknown version.
    #[error("it is not a trace of version 1 or 2")]
    Foreign,
    /// The first block is damaged, so the header is missing.
    #[error("{0}")]
    Headless(Damage),
    /// Its first line is not a valid header.
    #[error("its first line is not a valid header: {0}")]
    Header(#[source] serde_json::Error),
    /// Its last line is not a valid result.
    #[error("its last line: {0}")]
    Result(#[source] LineError),
}

/// Writes a trace block by block.
#[derive(Debug)]
pub struct Writer<W>(blocks::Writer<W>);

impl<W: Write> Writer<W> {
    /// Begins a trace.
    ///
    /// # Errors
    /// If writing fails.
    pub fn new(to: W, header: &Header) -> io::Result<Self> {
        Self::with_first_line(to, &FirstLine { header: header.clone(), source: None })
    }

    /// Like [`Writer::new`], and records the source.
    ///
    /// # Errors
    /// If writing fails.
    pub fn with_first_line(to: W, first: &FirstLine) -> io::Result<Self> {
        let mut writer = blocks::Writer::new(to, MAGIC)?;
        writer.write_all(serde_json::to_string(first).map_err(io::Error::other)?.as_bytes())?;
        writer.write_all(b"\n")?;
        // In a block of its own: the header is all that a replay needs.
        writer.end_block()?;
        Ok(Self(writer))
    }

    /// Ends the trace with the result of the run.
    ///
    /// # Errors
    /// If writing fails.
    pub fn finish(mut self, result: &RunResult) -> io::Result<()> {
        self.0.write_all(result.to_line().as_bytes())?;
        self.0.end_block()
    }
}

/// Accepts events, one per line.
impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    /// Blocks are written when they are full.
    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Trace {
    /// Reads a trace up to the first damaged block, or up to where the file was cut.
    ///
    /// # Errors
    /// If the file cannot be used at all; see [`TraceError`].
    pub fn read(from: impl Read) -> Result<Self, TraceError> {
        let (header, mut lines) = open(from)?;
        let header = serde_json::from_str(&header).map_err(TraceError::Header)?;
        let (mut events, mut last) = (String::new(), 0);
        while let Some(line) = lines.line().map_err(TraceError::Io)? {
            if events.len() + line.len() >= TEXT_BYTES_MAX {
                lines.stop(Flaw::TooLarge);
                break;
            }
            last = events.len();
            events.push_str(&line);
            events.push('\n');
        }
        let result = events[last..].starts_with('{').then(|| events.split_off(last));
        if result.is_none() {
            lines.stop(Flaw::Cut);
        }
        let result = result.filter(|_| lines.damage.is_none()).map(|line| RunResult::from_line(&line));
        Ok(Self {
            header,
            events,
            result: result.transpose().map_err(TraceError::Result)?,
            damage: lines.damage,
        })
    }
}

impl FirstLine {
    /// Reads only the first line of a trace.
    ///
    /// # Errors
    /// If the file is no trace, or that line is damaged.
    pub fn read(from: impl Read) -> Result<Self, TraceError> {
        #[derive(Deserialize)]
        struct Rest {
            source: Option<String>,
        }
        let (line, _) = open(from)?;
        let Rest { source } = serde_json::from_str(&line).map_err(TraceError::Header)?;
        Ok(Self { header: serde_json::from_str(&line).map_err(TraceError::Header)?, source })
    }
}

/// The first line of a trace, and a reader for the others.
fn open<R: Read>(from: R) -> Result<(String, blocks::Reader<BufReader<R>>), TraceError> {
    let (mut from, mut magic) = (BufReader::new(from), Vec::new());
    (&mut from).take(MAGIC.len() as u64).read_to_end(&mut magic).map_err(TraceError::Io)?;
    if ![MAGIC, MAGIC_1].contains(&&magic[..]) {
        return Err(TraceError::Foreign);
    }
    let mut lines = blocks::Reader::new(from, &magic, true);
    let Some(first) = lines.line().map_err(TraceError::Io)? else {
        let empty = Damage { offset: magic.len() as u64, what: Flaw::Cut };
        return Err(TraceError::Headless(lines.damage.unwrap_or(empty)));
    };
    Ok((first, lines))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::*;
    use crate::sample::run as sample;
    use crate::sample::sweep;

    fn header() -> Header {
        Header {
            build: sweep().build,
            scenario: "scenarios/a.toml".into(),
            text: "schema = 1\ntitle = \"Ä\"\n".into(),
            seed: u64::MAX,
            defect: None,
            strike: false,
            swarm: false,
            whole_from: 0,
        }
    }

    fn events(count: u64) -> String {
        let line = |number: u64| {
            format!("{number} {} server-1 timer ü #{:016x}\n", number * 997, number * number * 0x9e37)
        };
        (0..count).map(line).collect()
    }

    fn written(events: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, &header()).unwrap();
        writer.write_all(events.as_bytes()).unwrap();
        writer.finish(&sample()).unwrap();
        bytes
    }

    #[test]
    fn a_trace_reads_back_however_many_blocks_it_has() {
        for count in [0, 1, 60_000] {
            let events = events(count);
            let bytes = written(&events);
            let trace = Trace::read(&bytes[..]).unwrap();
            assert_eq!((&trace.header, &trace.damage), (&header(), &None));
            assert_eq!((trace.events, trace.result), (events, Some(sample())));
        }
    }

    #[test]
    fn what_stands_before_a_damage_is_whole() {
        let events = events(60_000);
        let bytes = written(&events);
        let step = bytes.len() / 40;
        for place in (MAGIC.len()..bytes.len()).step_by(step) {
            let mut flipped = bytes.clone();
            flipped[place] ^= 1;
            for damaged in [&flipped[..], &bytes[..place]] {
                match Trace::read(damaged) {
                    Ok(trace) => {
                        let damage = trace.damage.expect("a changed byte and a cut are noticed");
                        assert!(damage.offset <= place as u64 && trace.result.is_none());
                        assert!(events.starts_with(&trace.events));
                    }
                    Err(TraceError::Headless(damage)) => assert!(damage.offset <= place as u64),
                    Err(other) => panic!("{other}"),
                }
            }
        }
        assert!(matches!(Trace::read(&b"something else"[..]), Err(TraceError::Foreign)));
    }

    #[test]
    fn a_cut_trace_is_read_up_to_the_cut() {
        let events = events(4_000);
        let bytes = written(&events);
        for percent in [30, 60, 90] {
            let trace = Trace::read(&bytes[..bytes.len() * percent / 100]).unwrap();
            assert!(trace.events.lines().count() > 40 * (percent - 10), "{percent}");
        }
        assert_eq!(Trace::read(&bytes[..bytes.len() - 1]).unwrap().events, events);
    }

    #[test]
    fn a_second_implementation_agrees() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a.trace");
        let verify = || {
            let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/verify_trace.py");
            let output = Command::new("python3").arg(script).arg(&file).output().unwrap();
            (output.status.code(), String::from_utf8(output.stdout).unwrap())
        };
        let mut bytes = written(&events(60_000));
        std::fs::write(&file, &bytes).unwrap();
        let (code, said) = verify();
        assert_eq!(code, Some(0), "{said}");
        assert!(said.contains("60000 events") && said.contains("violated"), "{said}");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&file, &bytes).unwrap();
        let (code, said) = verify();
        let damage = Trace::read(&bytes[..]).unwrap().damage.unwrap();
        assert_eq!(code, Some(1), "{said}");
        assert!(said.contains(&format!("damaged from byte {} on", damage.offset)), "{said}");
    }
}
