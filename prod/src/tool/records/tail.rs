//! `zipnet tail`: prints the messages of each round as they are broadcast, and verifies every signature.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::{Duration, SystemTime};

use clap::value_parser;
use zipnet::{Broadcast, Decoding, Digest, Doubt, Reader, Refused, Round};
use zipnet_facts::variable::DESCRIPTOR;
use zipnet_operator::error::{CANNOT_TELL, CliError, Context as _, Outcome, bail};
use zipnet_process::{flags, terminal};

use self::bookmark::Bookmark;
use self::filter::Filter;
use self::style::{Style, gap};
use super::reader::ReaderFlags;
use super::{evidence, message, reader, receipt};
use crate::tool::signals;

mod bookmark;
mod consumer;
mod filter;
pub(crate) mod style;

/// The longest wait for the first link. A shorter `--within` lowers it.
const CONNECT: Duration = Duration::from_secs(30);

/// Print the messages of recent rounds and then of each new one, verifying the servers' signatures.
#[derive(clap::Args)]
#[command(
    after_help = "Exit codes: 0 success, 1 a check failed (see standard error), fewer than --count rounds arrived, \
        or a backlog was left unread, 2 invalid arguments, 3 no round arrived --within that time, \
        78 invalid or missing value."
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    reader: ReaderFlags,
    /// Resume after the position in this file if it exists, overriding --from, and save the position of each
    /// confirmed round to it.
    #[arg(long, value_name = "FILE")]
    resume: Option<PathBuf>,
    /// Stop after printing this many rounds.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Stop after this time, such as 500ms, 60s or 2m; with --count, fail if fewer rounds arrived.
    #[arg(long, value_name = "TIME", value_parser = flags::duration)]
    within: Option<Duration>,
    /// Read only the archives, and stop at their end; the instance need not run.
    #[arg(long)]
    offline: bool,
    /// Write a file to this folder for each server that signed two different records for one round; check it with
    /// zipnet evidence verify.
    #[arg(long, value_name = "FOLDER")]
    evidence: Option<PathBuf>,
    /// Write a receipt to this folder for each message of a confirmed round; check it with zipnet receipt verify.
    #[arg(long, value_name = "FOLDER")]
    receipts: Option<PathBuf>,
    /// Write each message of a confirmed round to a file in this folder, byte for byte; with slots, without
    /// trailing zeros.
    #[arg(long, value_name = "FOLDER")]
    save: Option<PathBuf>,
    /// Leave out confirmed rounds that have no message and no collision; --count does not count them.
    #[arg(long)]
    skip_empty: bool,
    /// Also print the rounds that only a majority of the servers has signed, although they may be forged.
    #[arg(long)]
    provisional: bool,
    /// Show when this command read each round, in UTC; a round that is fetched later was broadcast earlier.
    #[arg(long, conflicts_with = "offline")]
    time: bool,
    #[command(flatten)]
    output: flags::Output,
}

/// # Errors
/// If no node answers, or the rounds do not arrive in time.
pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let &Arguments { within, count, offline: is_offline, .. } = arguments;
    let config = reader::checked_config(&arguments.reader, environment, is_offline)?;
    let config = config.connect_timeout(within.unwrap_or(CONNECT).min(CONNECT));
    let style = if arguments.output.is_json() { Style::Json } else { Style::Human };
    let bookmark = arguments.resume.as_ref().map(|path| Bookmark::open(path)).transpose()?;
    let mut bookmark = bookmark.unwrap_or_default();
    let config = reader::resume(config, &bookmark.positions);

    let has_start = is_offline || bookmark.positions.current().is_some() || arguments.reader.from.is_some();
    let started = tokio::time::Instant::now();
    let mut asked = pin!(signals::termination()?);
    let mut reader = tokio::select! {
        reader = reader::connect(config, is_offline) => reader?,
        () = &mut asked => return reader::stopped_while_connecting(has_start || count.is_some()),
        () = terminal::cut_off() => return Ok(0),
    };
    let folders = Folders {
        evidence: arguments.evidence.as_deref(),
        receipts: arguments.receipts.as_deref(),
        messages: arguments.save.as_deref(),
    };
    let over = async {
        match within {
            Some(within) => tokio::time::sleep_until(started + within).await,
            None => std::future::pending().await,
        }
    };
    // Programs that use neither flag expect every line to be a record.
    let is_opted_in =
        !arguments.reader.archive.is_empty() || reader::is_set(&arguments.reader, environment, DESCRIPTOR);
    let mut tally = Tally { has_start, lists_gaps: has_start && is_opted_in, ..Tally::default() };
    let limits = Limits { count, stops_at_gap: arguments.reader.stop_at_gap, is_offline };
    let filter = Filter::new(arguments.skip_empty);
    let output =
        Output { style, filter, shows_time: arguments.time, shows_provisional: arguments.provisional };
    let mut is_silent = false;
    let is_interrupted = tokio::select! {
        outcome = follow(&mut reader, output, folders, &mut bookmark, limits, &mut tally) => outcome.map(|()| false),
        () = over => match count {
            Some(count) => Err(format!("timed out waiting for rounds: received {} of {count}{}", tally.printed(), tally.skipped_remark()).into()),
            None => {
                is_silent = tally.rounds == 0;
                Ok(true)
            }
        },
        () = asked => Ok(true),
        // The consumer has closed the pipe, which is a normal end.
        () = terminal::cut_off() => Ok(false),
    };
    let is_behind = (has_start || arguments.resume.is_some()) && reader.is_behind();
    let closed = reader.close().await.map_err(CliError::from);
    let saved = bookmark.finish().await;
    if is_interrupted? && is_behind {
        return Err(reader::BEHIND.into());
    }
    let code = saved.and(closed).and_then(|()| tally.code())?;
    if code == 0 && is_silent {
        return Err("no round has arrived in that time").exit_code(CANNOT_TELL);
    }
    Ok(code)
}

/// Which rounds are printed, and how.
struct Output {
    style: Style,
    filter: Filter,
    shows_time: bool,
    shows_provisional: bool,
}

/// What ends the output, besides time and signals.
#[derive(Clone, Copy)]
struct Limits {
    count: Option<u64>,
    stops_at_gap: bool,
    is_offline: bool,
}

/// Where files are written, besides the output.
#[derive(Clone, Copy)]
struct Folders<'a> {
    evidence: Option<&'a Path>,
    receipts: Option<&'a Path>,
    messages: Option<&'a Path>,
}

/// Prints rounds until a limit is reached. A slow consumer may block this for any time.
async fn follow(
    reader: &mut Reader,
    Output { style, mut filter, shows_time, shows_provisional }: Output,
    folders: Folders<'_>,
    bookmark: &mut Bookmark,
    Limits { count, stops_at_gap, is_offline }: Limits,
    tally: &mut Tally,
) -> Result<(), CliError> {
    let mut series = OpenSeries::default();
    while count.is_none_or(|count| tally.printed() < count) {
        let item = tokio::select! {
            item = reader.next() => item,
            reason = bookmark.keep_saving() => return Err(reason),
        };
        let item = match (item, count) {
            (Some(Err(Doubt::Unconfirmed { broadcast })), _) if shows_provisional => Ok(*broadcast),
            (Some(item), _) => item,
            (None, _) if !is_offline => bail!("the reader stopped unexpectedly"),
            (None, _) if reader.is_behind() => {
                bail!("no record could be read from any archive; check --archive");
            }
            (None, Some(count)) => {
                bail!(
                    "the archives end after {} of {count} rounds{}",
                    tally.printed(),
                    tally.skipped_remark()
                );
            }
            (None, None) => break,
        };
        let received = shows_time.then(SystemTime::now);
        let is_skipped = item.as_ref().is_ok_and(|broadcast| filter.skips(broadcast));
        let is_new = tally.take(&item);
        tally.skipped += u64::from(is_new && is_skipped);
        match item {
            Ok(broadcast) => {
                if let Some(last) =
                    broadcast.decoding.and_then(|decoding| series.ended_early(&broadcast, decoding))
                {
                    terminal::to_stderr(&format!(
                        "note: the series ended early after {last}; its remaining messages are lost"
                    ));
                }
                if let Some(folder) = folders.receipts.filter(|_| broadcast.confirmed) {
                    receipt::write(folder, &broadcast)?;
                }
                if let Some(folder) = folders.messages.filter(|_| broadcast.confirmed) {
                    message::write_each(folder, &broadcast, "bin", broadcast.payloads())
                        .path_context("failed to write messages to", folder)?;
                }
                let position = broadcast.confirmed.then(|| broadcast.position());
                let text = if is_skipped { String::new() } else { style.render_at(&broadcast, received) };
                bookmark.print(text, position).await?;
            }
            Err(doubt) => {
                let sentence = format!("{}: {doubt}", tally.weight(&doubt));
                if tally.is_news(&sentence) {
                    terminal::to_stderr(&sentence);
                }
                let hint = "note: a pinned server is not in that roster: it joined later, is away, or has left. If it \
                     has left, get the current descriptor or change --servers";
                if lacks_pin(&doubt) && tally.is_news(hint) {
                    terminal::to_stderr(hint);
                }
                keep_evidence(&doubt, folders.evidence);
                if let Some(gap) = gap(&doubt).filter(|_| style == Style::Json && tally.lists_gaps) {
                    bookmark.print(format!("{gap}\n"), None).await?;
                }
                if stops_at_gap && matches!(doubt, Doubt::Missing { .. }) {
                    return Err(reader::STOPPED_AT_GAP.into());
                }
            }
        }
    }
    Ok(())
}

/// The last confirmed coded record, if it has announced a repeat.
#[derive(Default)]
struct OpenSeries(Option<(Round, Digest)>);

impl OpenSeries {
    /// Takes the next record. Returns the round of its predecessor if that announced a repeat, and this is a first
    /// round.
    fn ended_early(&mut self, broadcast: &Broadcast, decoding: Decoding) -> Option<Round> {
        if !broadcast.confirmed {
            return None;
        }
        let open = decoding.continues.then_some((broadcast.round, broadcast.digest));
        let (round, digest) = std::mem::replace(&mut self.0, open)?;
        (digest == broadcast.previous && !decoding.is_repeat).then_some(round)
    }
}

/// Writes any equivocation proofs into the folder. A failure is reported, and reading continues.
fn keep_evidence(doubt: &Doubt, folder: Option<&Path>) {
    let (Doubt::Contradicted { evidence, .. }, Some(folder)) = (doubt, folder) else { return };
    for pair in evidence {
        match evidence::write(folder, pair) {
            Ok(path) => {
                terminal::to_stderr(&format!("evidence against {}: {}", pair.server(), path.display()))
            }
            Err(reason) => terminal::to_stderr(&format!("error: {reason}")),
        }
    }
}

/// What was read so far.
#[derive(Debug, Default)]
struct Tally {
    /// The number of rounds. One that is printed as provisional and as confirmed counts once.
    rounds: u64,
    /// How many of `rounds` were left out as empty.
    skipped: u64,
    last: Option<(zipnet::LogId, Round)>,
    failed: bool,
    /// A record was refused because a pinned server is not in its roster.
    lacked_pin: bool,
    /// The run resumes an earlier one or has `--from`, so a gap at the start is a failure too.
    has_start: bool,
    /// JSON output has a line for each gap.
    lists_gaps: bool,
    /// The diagnostics so far. Each is printed once, because a peer that sends one bad record sends more.
    said: BTreeSet<String>,
}

/// The most distinct diagnostics that are printed.
const SAID_MAX: usize = 1_000;

impl Tally {
    /// Returns whether the item is a round that was not counted before.
    fn take(&mut self, item: &Result<Broadcast, Doubt>) -> bool {
        let before = self.rounds;
        match item {
            Ok(broadcast) => {
                let place = (broadcast.log, broadcast.round);
                if self.last.is_none_or(|last| last.0 != place.0 || last.1 < place.1) {
                    self.rounds += 1;
                    self.last = Some(place);
                }
            }
            Err(doubt) => {
                self.failed |= self.is_failure(doubt);
                self.lacked_pin |= lacks_pin(doubt);
            }
        }
        self.rounds > before
    }

    const fn printed(&self) -> u64 {
        self.rounds - self.skipped
    }

    /// Tells a quiet instance from a stalled one, in an error about `--count`.
    fn skipped_remark(&self) -> String {
        if self.skipped == 0 { String::new() } else { format!(", and {} empty", self.skipped) }
    }

    /// Before the first round, a gap only says where reading begins. So does a missing pin, because nodes still offer
    /// rounds from before a pinned server joined. A record lacks a signature whenever a server crashes at the wrong time.
    fn is_failure(&self, doubt: &Doubt) -> bool {
        let is_at_start = self.rounds == 0 && !self.has_start;
        let may_begin = matches!(doubt, Doubt::Missing { .. }) || lacks_pin(doubt);
        !(matches!(doubt, Doubt::Unconfirmed { .. }) || may_begin && is_at_start)
    }

    fn weight(&self, doubt: &Doubt) -> &'static str {
        if self.is_failure(doubt) { "error" } else { "note" }
    }

    fn is_news(&mut self, sentence: &str) -> bool {
        self.said.len() < SAID_MAX && self.said.insert(sentence.to_owned())
    }

    fn code(&self) -> Outcome {
        if self.lacked_pin && self.rounds == 0 {
            bail!("no round had all pinned servers in its roster (pin-missing)");
        }
        Ok(u8::from(self.failed))
    }
}

const fn lacks_pin(doubt: &Doubt) -> bool {
    matches!(doubt, Doubt::Refused { reason: Refused::PinMissing, .. })
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use serde_json::{Value, json};
    use zipnet::{Checkpoint, Config, LogId, Message, Note, Origin, PeerId, Refused, Tree, Verdict};
    use zipnet_facts::variable::ATTESTATION;

    use super::reader::{config, variables};
    use super::style::{record, remarks};
    use super::*;
    use zipnet_flags::digits::round;

    /// Only the library can make a broadcast, so the tests edit a stored one that has a message.
    static STORED: LazyLock<Broadcast> = LazyLock::new(|| {
        let config =
            Config::from_descriptor("tests/fixtures/07d5a64b/slots/deployment/descriptor.json").unwrap();
        let mut reader = Reader::offline(config.archive("tests/fixtures/07d5a64b/slots/archive")).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let items = std::iter::from_fn(|| runtime.block_on(reader.next()));
        items.flatten().find(|broadcast| !broadcast.messages.is_empty()).unwrap()
    });

    fn broadcast(round: u64, said: &[&[u8]]) -> Broadcast {
        let origin = Origin::Round { log: LogId([1; 32]), round: Round(round), record: Digest([2; 32]) };
        let checkpoint = Checkpoint { origin, tree: Tree::of(said.iter().copied()) };
        let mut broadcast = STORED.clone();
        broadcast.log = LogId([1; 32]);
        broadcast.round = Round(round);
        broadcast.digest = Digest([2; 32]);
        broadcast.participants = 3;
        broadcast.messages = messages(said);
        broadcast.messages.iter_mut().for_each(|message| message.bytes.resize(12, 0));
        broadcast.garbled = 1;
        broadcast.note = Note { checkpoint, signatures: Vec::new() };
        broadcast
    }

    fn messages(said: &[&[u8]]) -> Vec<Message> {
        let message = |(slot, said): (u32, &&[u8])| {
            let mut message = STORED.messages[0].clone();
            message.slot = slot;
            message.bytes = said.to_vec();
            message
        };
        (0..).zip(said).map(message).collect()
    }

    fn with(mut broadcast: Broadcast, edit: impl FnOnce(&mut Broadcast)) -> Broadcast {
        edit(&mut broadcast);
        broadcast
    }

    #[test]
    fn a_series_ended_early_only_if_its_next_confirmed_record_is_a_first_round() {
        let (full, verdict) = (broadcast(7, &[]), Verdict::Full);
        for (continues, previous, confirmed, is_repeat, expected) in [
            (true, full.digest, true, false, Some(Round(7))),
            (false, full.digest, true, false, None),
            (true, Digest([9; 32]), true, false, None),
            (true, full.digest, false, false, None),
            (true, full.digest, true, true, None),
        ] {
            let mut series = OpenSeries::default();
            assert_eq!(series.ended_early(&full, Decoding { verdict, is_repeat: false, continues }), None);
            let next = with(broadcast(9, &[]), |it| {
                it.previous = previous;
                it.confirmed = confirmed;
            });
            assert_eq!(
                series.ended_early(&next, Decoding { verdict, is_repeat, continues: false }),
                expected
            );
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
        assert_eq!(value["slots"][1], json!({ "slot": 1, "text": "\u{1b}" }));
    }

    #[test]
    fn coded_messages_keep_their_exact_bytes_in_every_form() {
        let said: [&[u8]; 4] = [b"hello", b"hello\0", b"", b"\xff\0"];
        let padded = broadcast(7, &[b"hello", b""]);
        assert_eq!(padded.payloads(), [&b"hello"[..], b""]);
        let decoding = Decoding { verdict: Verdict::Delivered, is_repeat: true, continues: false };
        let coded = with(broadcast(7, &said), |it| {
            it.messages = messages(&said);
            it.garbled = 0;
            it.decoding = Some(decoding);
        });
        assert_eq!(Vec::from_iter(coded.proofs().unwrap().into_iter().map(|proof| proof.message)), said);

        assert_eq!(
            Style::Human.render(&coded),
            "r7  3 participants  confirmed  repeat\n    hello\n    \"hello\\u{0}\"\n    \"\"\n    0xff00\n"
        );
        let value = record(&coded);
        assert_eq!(
            value["slots"],
            json!([
                { "slot": 0, "text": "hello" },
                { "slot": 1, "text": "hello\0" },
                { "slot": 2, "text": "" },
                { "slot": 3, "hex": "ff00" },
            ])
        );
        assert_eq!(
            json!([value["verdict"], value["repeat"], value["continues"]]),
            json!(["delivered", true, false])
        );
        let full = Decoding { verdict: Verdict::Full, is_repeat: false, continues: true };
        assert_eq!(remarks(full), "  full  continues");
    }

    #[test]
    fn only_a_confirmed_round_with_nothing_to_report_is_skipped() {
        let empty = |round| with(broadcast(round, &[]), |it| it.garbled = 0);
        let coded = |verdict, is_repeat, continues| Some(Decoding { verdict, is_repeat, continues });
        assert!(!Filter::new(false).skips(&empty(1)));
        let mut filter = Filter::new(true);
        for (broadcast, decoding, is_skipped) in [
            (empty(1), None, true),
            (empty(2), coded(Verdict::Delivered, false, false), true),
            (with(broadcast(3, &[b""]), |it| it.garbled = 0), None, false),
            (with(empty(4), |it| it.garbled = 1), None, false),
            (empty(5), coded(Verdict::Full, false, true), false),
            (empty(6), coded(Verdict::Delivered, true, false), false),
            (empty(7), coded(Verdict::Garbled, false, false), false),
            (empty(8), coded(Verdict::Unreadable, false, false), false),
            // The confirmed records replace provisional ones that were printed, and may have been forged.
            (with(empty(9), |it| it.confirmed = false), None, false),
            (with(broadcast(10, &[b"forged"]), |it| it.confirmed = false), None, false),
            (with(empty(9), |it| it.confirmed = false), None, false),
            (empty(9), None, false),
            (empty(10), None, false),
            (empty(11), None, true),
            (with(empty(1), |it| it.log = LogId([9; 32])), None, true),
        ] {
            let broadcast = with(broadcast, |it| it.decoding = decoding);
            assert_eq!(filter.skips(&broadcast), is_skipped, "{broadcast:?}");
        }
    }

    #[test]
    fn the_time_is_added_to_a_round_within_80_columns() {
        let at = Some(SystemTime::UNIX_EPOCH + Duration::from_millis(1_800_000_000_900));
        let hello = with(broadcast(7, &[b"hello"]), |it| it.garbled = 0);
        assert_eq!(
            Style::Human.render_at(&hello, at),
            "2027-01-15T08:00:00Z  r7  3 participants  confirmed\n    hello\n"
        );
        let mut expected = record(&hello);
        expected["received"] = "2027-01-15T08:00:00Z".into();
        assert_eq!(Style::Json.render_at(&hello, at), format!("{expected}\n"));

        let wide = with(broadcast(99_000_000, &[]), |it| {
            it.confirmed = false;
            it.participants = 250_000;
            it.garbled = 0;
        });
        let decoding = Some(Decoding { verdict: Verdict::Unreadable, is_repeat: true, continues: true });
        assert_eq!(
            Style::Human.render_at(&with(wide, |it| it.decoding = decoding), at),
            "2027-01-15T08:00:00Z  r99000000  250000 participants  provisional\n  repeat  unreadable  continues\n"
        );
        let wrong_clock = Some(SystemTime::UNIX_EPOCH - Duration::from_secs(1));
        assert!(Style::Human.render_at(&hello, wrong_clock).starts_with("1970-01-01T00:00:00Z"));
        assert!(parse(&["--time", "--offline"]).is_err());
    }

    fn parse(flags: &[&str]) -> Result<Arguments, clap::Error> {
        let command =
            <Arguments as clap::Args>::augment_args(clap::Command::new("tail").no_binary_name(true));
        command.try_get_matches_from(flags).map(|matches| flags::typed(&matches))
    }

    #[test]
    fn rounds_are_counted_once_and_doubts_fail_once_reading_has_begun() {
        let missing = Err(Doubt::Missing { log: LogId([1; 32]), from: Round(3), oldest: Round(7) });
        let mut tally = Tally::default();
        tally.take(&missing);
        assert_eq!((tally.code(), tally.rounds), (Ok(0), 0));
        let provisional = with(broadcast(7, &[]), |it| it.confirmed = false);
        for item in [Ok(provisional), Ok(broadcast(8, &[])), Ok(broadcast(7, &[]))] {
            tally.take(&item);
        }
        assert_eq!((tally.code(), tally.rounds), (Ok(0), 2));
        tally.take(&missing);
        assert_eq!(tally.code(), Ok(1));
        assert!(tally.is_news("the first") && tally.is_news("another"));
        assert!(!tally.is_news("the first"));
        let mut tally = Tally::default();
        tally.take(&Err(Doubt::Refused { reason: Refused::BadSignature, from: PeerId([4; 32]) }));
        assert_eq!(tally.code(), Ok(1));
    }

    #[test]
    fn a_missing_pin_is_a_failure_unless_it_only_precedes_the_first_round() {
        let unpinned = Err(Doubt::Refused { reason: Refused::PinMissing, from: PeerId([4; 32]) });
        for has_start in [false, true] {
            let mut tally = Tally { has_start, ..Tally::default() };
            tally.take(&unpinned);
            assert!(tally.code().is_err());
            tally.take(&Ok(broadcast(7, &[])));
            assert_eq!(tally.code(), Ok(u8::from(has_start)));
            tally.take(&unpinned);
            assert_eq!(tally.code(), Ok(1));
        }
    }

    #[test]
    fn quotes_are_presented_by_flag_or_variable() {
        let presents = |flags: &[&str], variable: &str| {
            let arguments = parse(&[&["--instance", "acme"], flags].concat()).unwrap().reader;
            let environment = BTreeMap::from([(ATTESTATION.to_owned(), variable.to_owned())]);
            format!("{:?}", config(&variables(&arguments, &environment), &arguments).unwrap())
                .contains("quotes: true")
        };
        assert!(presents(&[], "tdx") && presents(&["--attestation", "tdx"], ""));
        assert!(!presents(&[], "") && !presents(&["--attestation", "none"], "tdx"));
    }

    #[test]
    fn what_the_nodes_of_this_machine_are_is_not_read() {
        let arguments = parse(&["--instance", "acme.mainnet", "--from", "r7"]).unwrap().reader;
        let environment =
            [("ZIPNET_COMMITTEE_SECRET", "x"), ("ZIPNET_STATE_DIR", "/x"), ("ZIPNET_INSTANCE", "other")];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let config = format!("{:?}", config(&variables(&arguments, &environment), &arguments).unwrap());
        assert!(config.contains("acme.mainnet") && config.contains("Round(7)"), "{config}");
        assert!(!config.contains("/x") && !config.contains("other"), "{config}");
        assert!(round("r7").is_ok() && round("7").is_ok() && round("seven").is_err());
    }
}
