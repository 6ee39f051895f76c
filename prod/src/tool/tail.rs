//! What an instance broadcasts, as it happens.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::{ArgMatches, Command};
use serde_json::{Value, json};
use zipnet::{Broadcast, Config, ConnectError, Doubt, ExitCode, Message, Position, Reader, Refused, Round};
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ATTESTATION, BOOTSTRAP, COLLATERAL, DESCRIPTOR, INSTANCE, MANIFEST, MIN_SERVERS, RELEASE_KEY, SERVERS,
    UNIVERSE,
};

use super::message::{shown, slot};
use super::{Outcome, evidence, receipt};
use crate::{files, flags};

/// How long a link may take, if no other time is said.
const CONNECT: Duration = Duration::from_secs(30);

const INFALLIBLE: &str = "writing to a string does not fail";

/// Variables that have a flag here. Of the environment nothing else is read: a reader is nobody, whatever the nodes of this
/// machine are.
const READ: [&str; 10] = [
    INSTANCE,
    DESCRIPTOR,
    UNIVERSE,
    BOOTSTRAP,
    SERVERS,
    MIN_SERVERS,
    ATTESTATION,
    MANIFEST,
    RELEASE_KEY,
    COLLATERAL,
];

/// The command line.
pub(super) fn command() -> Command {
    let mut command = Command::new("tail")
        .about("Print the messages of each round as they are broadcast, verifying every signature")
        .after_help(
            "Exit codes: 0 success, 1 a check failed (see standard error) or fewer than --count rounds \
             arrived, 2 invalid arguments, 78 invalid value.",
        );
    for variable in READ.into_iter().filter_map(Variable::named) {
        let help = match variable.name {
            SERVERS => {
                "Servers that must be in every roster; a majority of them must have signed each record"
            }
            _ => variable.help,
        };
        let help = format!("{help}; the variable is {}", variable.name);
        command = command.arg(flags::argument(variable).help(help));
    }
    command
        .arg(
            flags::option("listen", "ADDR")
                .value_parser(clap::value_parser!(SocketAddr))
                .help("Address to bind to, for example because of a firewall [default: [::]:0]"),
        )
        .arg(
            flags::option("from", "ROUND")
                .value_parser(round)
                .help("First round to print, such as r7 [default: the oldest available]"),
        )
        .arg(flags::option("resume", "FILE").value_parser(clap::value_parser!(PathBuf)).help(
            "Resume after the position in this file if it exists, overriding --from, and save the \
                     position of each confirmed round to it",
        ))
        .arg(
            flags::option("count", "N")
                .value_parser(clap::value_parser!(u64).range(1..))
                .help("Stop after this many rounds"),
        )
        .arg(flags::duration_option("within").help(
            "Stop after this time, such as 500ms, 60s or 2m; with --count, fail if fewer rounds arrived",
        ))
        .arg(
            flags::option("state-dir", "FOLDER")
                .help("Keep the address book in this folder [default: in memory]"),
        )
        .arg(flags::option("evidence", "FOLDER").help(
            "Write a file to this folder for each server that signed two different records for one round; \
             check it with zipnet evidence verify",
        ))
        .arg(flags::option("receipts", "FOLDER").help(
            "Write a receipt to this folder for each message of a confirmed round; check it with zipnet \
             receipt verify",
        ))
        .arg(flags::format_argument())
}

pub(super) fn round(text: &str) -> Result<Round, String> {
    let number = text.strip_prefix('r').unwrap_or(text);
    number.parse().map(Round).map_err(|_| "expected a round like r7".to_owned())
}

/// How broadcasts are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Human,
    Json,
}

/// Follows the broadcasts.
///
/// # Errors
/// If nobody answers, or the rounds do not come in time.
pub(super) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let within: Option<Duration> = matches.get_one("within").copied();
    let is_set = |variable| matches.contains_id(variable) || environment.contains_key(variable);
    if !is_set(BOOTSTRAP) && !is_set(DESCRIPTOR) && !matches.contains_id("state-dir") {
        flags::say("warning: --bootstrap is not set, so this reader has no node to contact");
    }
    let config = match config(matches, environment, within) {
        Ok(config) => config,
        Err(mistakes) => {
            mistakes.to_string().lines().for_each(|mistake| flags::say(&format!("error: {mistake}")));
            return Ok(ExitCode::Config.number());
        }
    };
    let style = match matches.get_one::<String>("format").map(String::as_str) {
        Some("json") => Style::Json,
        _ => Style::Human,
    };
    let bookmark = matches.get_one::<PathBuf>("resume").map(|path| Bookmark::open(path)).transpose()?;
    let position = bookmark.as_ref().and_then(|bookmark| bookmark.position);
    let config = position.into_iter().fold(config, Config::resume_after);
    let unreachable = Arc::new(AtomicBool::new(false));
    let told = Arc::clone(&unreachable);
    let config = config.on_warning(move |warning| {
        told.fetch_or(warning.name() == "unreachable", Ordering::Relaxed);
        flags::say(&format!("{}: {warning}", if warning.name() == "resumed" { "note" } else { "warning" }));
    });
    let not_connected = |reason| match reason {
        ConnectError::ConnectTimeout { instance, after, .. } if unreachable.load(Ordering::Relaxed) => {
            format!(
                "ConnectTimeout: no bootstrap peer of instance {instance} was reached within {} ms; see \
                 the warnings above",
                after.as_millis()
            )
        }
        reason => reason.to_string(),
    };
    let count: Option<u64> = matches.get_one("count").copied();
    let started = tokio::time::Instant::now();
    let mut asked = pin!(super::asked_to_end()?);
    let mut reader = tokio::select! {
        reader = Reader::connect(config) => reader.map_err(not_connected)?,
        () = &mut asked => return Ok(u8::from(count.is_some())),
        () = flags::cut_off() => return Ok(0),
    };
    let folder = matches.get_one::<String>("evidence").map(Path::new);
    let receipts = matches.get_one::<String>("receipts").map(Path::new);
    let over = async {
        match within {
            Some(within) => tokio::time::sleep_until(started + within).await,
            None => std::future::pending().await,
        }
    };
    let mut tally = Tally { resumed: position.is_some(), ..Tally::default() };
    let outcome = tokio::select! {
        outcome = follow(&mut reader, (style, folder), receipts, bookmark, count, &mut tally) => outcome,
        () = over => match count {
            Some(count) => Err(format!("timed out waiting for rounds: received {} of {count}", tally.rounds)),
            None => Ok(()),
        },
        () = asked => Ok(()),
        // A reader that has seen enough is an end as well.
        () = flags::cut_off() => Ok(()),
    };
    let closed = reader.close().await.map_err(|reason| reason.to_string());
    outcome.and(closed).map(|()| tally.code())
}

fn config(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
    within: Option<Duration>,
) -> Result<Config, zipnet::Mistakes> {
    let mut variables = BTreeMap::new();
    for variable in READ {
        let given = matches.get_one::<String>(variable).or_else(|| environment.get(variable));
        if let Some(value) = given {
            variables.insert(variable.to_owned(), value.clone());
        }
    }
    let mut config =
        Config::from_variables(&variables)?.connect_timeout(within.unwrap_or(CONNECT).min(CONNECT));
    if let Some(address) = matches.get_one::<SocketAddr>("listen") {
        config = config.listen(*address);
    }
    if let Some(from) = matches.get_one::<Round>("from") {
        config = config.from(*from);
    }
    if let Some(folder) = matches.get_one::<String>("state-dir") {
        config = config.state_dir(Path::new(folder));
    }
    Ok(config)
}

/// Prints until there is enough. Whoever reads it may take any time.
async fn follow(
    reader: &mut Reader,
    (style, folder): (Style, Option<&Path>),
    receipts: Option<&Path>,
    mut bookmark: Option<Bookmark>,
    count: Option<u64>,
    tally: &mut Tally,
) -> Result<(), String> {
    while count.is_none_or(|count| tally.rounds < count) {
        let item = reader.next().await.ok_or("the reader stopped unexpectedly")?;
        tally.take(&item);
        match item {
            Ok(broadcast) => {
                if let Some(folder) = receipts.filter(|_| broadcast.confirmed) {
                    receipt::write(folder, &broadcast)?;
                }
                flags::print_patiently(style.render(&broadcast)).await;
                // What nobody has read is read again next time.
                if let Some(bookmark) =
                    bookmark.as_mut().filter(|_| broadcast.confirmed && !flags::is_cut_off())
                {
                    bookmark.advance(broadcast.position())?;
                }
            }
            Err(doubt) => {
                let sentence = format!("{}: {doubt}", tally.weight(&doubt));
                if tally.is_news(&sentence) {
                    flags::say(&sentence);
                }
                let hint = "note: a pinned server is not in the roster; if it has left permanently, change \
                     --servers";
                if matches!(doubt, Doubt::Refused { reason: Refused::PinMissing, .. }) && tally.is_news(hint)
                {
                    flags::say(hint);
                }
                keep_evidence(&doubt, folder);
            }
        }
    }
    Ok(())
}

/// The file of `--resume`.
struct Bookmark {
    path: PathBuf,
    position: Option<Position>,
}

impl Bookmark {
    fn open(path: &Path) -> Result<Self, String> {
        let failed = |reason: &dyn std::fmt::Display| {
            format!("failed to read the position in {}: {reason}", path.display())
        };
        let position = match std::fs::read_to_string(path) {
            Ok(text) if text.trim().is_empty() => None,
            Ok(text) => Some(text.parse().map_err(|reason| failed(&reason))?),
            Err(reason) if reason.kind() == std::io::ErrorKind::NotFound => None,
            Err(reason) => return Err(failed(&reason)),
        };
        Ok(Self { path: path.to_owned(), position })
    }

    /// A round that is confirmed late moves nothing back.
    fn advance(&mut self, to: Position) -> Result<(), String> {
        if self.position.is_none_or(|reached| to.follows(&reached)) {
            self.position = Some(to);
            files::replace(&self.path, format!("{to}\n").as_bytes()).map_err(|reason| {
                format!("failed to save the position in {}: {reason}", self.path.display())
            })?;
        }
        Ok(())
    }
}

/// Writes what convicts a server into the folder. That it cannot be written stops no reading.
fn keep_evidence(doubt: &Doubt, folder: Option<&Path>) {
    let (Doubt::Contradicted { evidence, .. }, Some(folder)) = (doubt, folder) else { return };
    for pair in evidence {
        match evidence::write(folder, pair) {
            Ok(path) => flags::say(&format!("evidence against {}: {}", pair.server(), path.display())),
            Err(reason) => flags::say(&format!("error: {reason}")),
        }
    }
}

/// What was printed so far.
#[derive(Debug, Default)]
struct Tally {
    /// Each counted once, although it may be printed twice.
    rounds: u64,
    last: Option<(zipnet::LogId, Round)>,
    failed: bool,
    /// It continues an earlier run, so a gap at the start is a gap.
    resumed: bool,
    /// What was said about doubts, each once: whoever sends one bad record sends more.
    said: BTreeSet<String>,
}

/// Different sentences about doubts that are said.
const SAID_MAX: usize = 1_000;

impl Tally {
    fn take(&mut self, item: &Result<Broadcast, Doubt>) {
        match item {
            Ok(broadcast) => {
                let place = (broadcast.log, broadcast.round);
                if self.last.is_none_or(|last| last.0 != place.0 || last.1 < place.1) {
                    self.rounds += 1;
                    self.last = Some(place);
                }
            }
            Err(doubt) => self.failed |= self.is_failure(doubt),
        }
    }

    /// Before the first round, it is only said where reading begins.
    fn is_failure(&self, doubt: &Doubt) -> bool {
        !matches!(doubt, Doubt::Missing { .. }) || self.rounds > 0 || self.resumed
    }

    fn weight(&self, doubt: &Doubt) -> &'static str {
        if self.is_failure(doubt) { "error" } else { "note" }
    }

    fn is_news(&mut self, sentence: &str) -> bool {
        self.said.len() < SAID_MAX && self.said.insert(sentence.to_owned())
    }

    fn code(&self) -> u8 {
        u8::from(self.failed)
    }
}

impl Style {
    /// A round, with the line breaks at its end.
    pub(super) fn render(self, broadcast: &Broadcast) -> String {
        match self {
            Self::Human => human(broadcast),
            Self::Json => record(broadcast).to_string() + "\n",
        }
    }
}

fn human(broadcast: &Broadcast) -> String {
    let standing = if broadcast.confirmed { "confirmed" } else { "provisional" };
    let mut text = format!("{}  {} participants  {standing}\n", broadcast.round, broadcast.participants);
    for message in &broadcast.messages {
        writeln!(text, "    {}", shown(message.trimmed())).expect(INFALLIBLE);
    }
    if broadcast.garbled > 0 {
        writeln!(text, "    ({} garbled)", broadcast.garbled).expect(INFALLIBLE);
    }
    text
}

fn record(broadcast: &Broadcast) -> Value {
    let slot = |message: &Message| slot(message.slot, &message.bytes);
    let servers: Vec<_> = broadcast.servers.iter().map(ToString::to_string).collect();
    let slots: Vec<_> = broadcast.messages.iter().map(slot).collect();
    json!({
        "round": broadcast.round.0,
        "log": broadcast.log.to_string(),
        "digest": broadcast.digest.to_string(),
        "previous": broadcast.previous.to_string(),
        "participants": broadcast.participants,
        "servers": servers,
        "confirmed": broadcast.confirmed,
        "slots": slots,
        "collisions": broadcast.garbled,
        "checkpoint": broadcast.note.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use zipnet::{Checkpoint, Digest, LogId, Note, Origin, PeerId, Refused, Tree};

    use super::*;

    fn broadcast(round: u64, said: &[&[u8]]) -> Broadcast {
        let message = |(slot, said): (usize, &&[u8])| {
            let mut bytes = said.to_vec();
            bytes.resize(12, 0);
            Message { slot: u32::try_from(slot).unwrap(), bytes }
        };
        let origin = Origin::Round { log: LogId([1; 32]), round: Round(round), record: Digest([2; 32]) };
        let checkpoint = Checkpoint { origin, tree: Tree::of(said.iter().copied()) };
        Broadcast {
            log: LogId([1; 32]),
            round: Round(round),
            digest: Digest([2; 32]),
            previous: Digest([3; 32]),
            confirmed: true,
            participants: 3,
            servers: vec![PeerId([4; 32])],
            messages: said.iter().enumerate().map(message).collect(),
            garbled: 1,
            note: Note { checkpoint, signatures: Vec::new() },
        }
    }

    #[test]
    fn people_see_text_and_nothing_that_acts_on_their_terminal() {
        let said: [&[u8]; 6] = [
            b"hello",
            "sch\u{f6}n".as_bytes(),
            b"\x1b[2Jgone",
            b"two\nlines",
            "\u{202e}evil".as_bytes(),
            b"\xff\x00\xfe",
        ];
        assert_eq!(
            Style::Human.render(&broadcast(7, &said)),
            "r7  3 participants  confirmed\n    hello\n    sch\u{f6}n\n    \"\\u{1b}[2Jgone\"\n    \
             \"two\\nlines\"\n    \"\\u{202e}evil\"\n    0xff00fe\n    (1 garbled)\n"
        );
    }

    #[test]
    fn scripts_get_one_object_for_each_record() {
        let line = Style::Json.render(&broadcast(7, &[b"hello", b"\x1b"]));
        assert_eq!(line.matches('\n').count(), 1);
        let value: Value = serde_json::from_str(&line).unwrap();
        let names: Vec<_> = value.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(
            names,
            [
                "checkpoint",
                "collisions",
                "confirmed",
                "digest",
                "log",
                "participants",
                "previous",
                "round",
                "servers",
                "slots"
            ]
        );
        assert_eq!(
            (&value["round"], &value["collisions"], &value["confirmed"]),
            (&json!(7), &json!(1), &json!(true))
        );
        assert_eq!(value["slots"][0], json!({ "slot": 0, "text": "hello" }));
        assert_eq!(value["slots"][1], json!({ "slot": 1, "hex": format!("1b{}", "00".repeat(11)) }));
    }

    #[test]
    fn rounds_are_counted_once_and_doubts_fail_once_reading_has_begun() {
        let missing = Err(Doubt::Missing { log: LogId([1; 32]), from: Round(3), oldest: Round(7) });
        let mut tally = Tally::default();
        tally.take(&missing);
        assert_eq!((tally.code(), tally.rounds), (0, 0));
        let provisional = Broadcast { confirmed: false, ..broadcast(7, &[]) };
        for item in [Ok(provisional), Ok(broadcast(8, &[])), Ok(broadcast(7, &[]))] {
            tally.take(&item);
        }
        assert_eq!((tally.code(), tally.rounds), (0, 2));
        tally.take(&missing);
        assert_eq!(tally.code(), 1);
        assert!(tally.is_news("the first") && tally.is_news("another"));
        assert!(!tally.is_news("the first"));
        let mut tally = Tally::default();
        tally.take(&Err(Doubt::Refused { reason: Refused::BadSignature, from: PeerId([4; 32]) }));
        assert_eq!(tally.code(), 1);
    }

    #[test]
    fn quotes_are_presented_by_flag_or_variable() {
        let presents = |flags: &[&str], variable: &str| {
            let matches = command().get_matches_from([&["tail", "--instance", "acme"], flags].concat());
            let environment = BTreeMap::from([(ATTESTATION.to_owned(), variable.to_owned())]);
            format!("{:?}", config(&matches, &environment, None).unwrap()).contains("quotes: true")
        };
        assert!(presents(&[], "tdx") && presents(&["--attestation", "tdx"], ""));
        assert!(!presents(&[], "") && !presents(&["--attestation", "none"], "tdx"));
    }

    #[test]
    fn what_the_nodes_of_this_machine_are_is_not_read() {
        let flags = ["tail", "--instance", "acme.mainnet", "--from", "r7"];
        let matches = command().get_matches_from(flags);
        let environment =
            [("ZIPNET_COMMITTEE_SECRET", "x"), ("ZIPNET_STATE_DIR", "/x"), ("ZIPNET_INSTANCE", "other")];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let config = format!("{:?}", config(&matches, &environment, None).unwrap());
        assert!(config.contains("acme.mainnet") && config.contains("Round(7)"), "{config}");
        assert!(!config.contains("/x") && !config.contains("other"), "{config}");
        assert!(round("r7").is_ok() && round("7").is_ok() && round("seven").is_err());
    }
}
