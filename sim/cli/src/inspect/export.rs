//! Exports a trace to the formats of other tools.

use core::ops::Range;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal as _, Write};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::{Map, Value};
use zipnet_reports::events::{Events, Fate};
use zipnet_reports::report;
use zipnet_reports_format::words::printable;
use zipnet_reports_format::{Exit, Seconds};

use crate::inspect::trace;
use crate::ui::output;
use crate::ui::streams::{fail, note};
use crate::ui::values::{self, Moment};

mod perfetto;

/// How ShiViz is to read the lines of events. It expects this in the first line of a file.
const SHIVIZ_LINE: &str = r"(?<host>\S+) (?<clock>\{\S*\}) (?<number>\d+) (?<nanos>\d+) (?<event>.*)";

/// What to export.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The trace.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The format.
    #[arg(long, value_enum, value_name = "FORMAT")]
    to: Target,
    /// Where to write it [default: standard output].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Start at this event, or at a time such as 2.5s. HTML always starts at the first event.
    #[arg(long, value_name = "EVENT|TIME", value_parser = values::moment)]
    from: Option<Moment>,
    /// End at this event, or at a time such as 7s. HTML shows the causal chain of that event.
    #[arg(long, value_name = "EVENT|TIME", value_parser = values::moment)]
    until: Option<Moment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Target {
    /// For ui.perfetto.dev: a track for each node, and messages as flows.
    Perfetto,
    /// For ShiViz: a log with vector clocks.
    Shiviz,
    /// One line of JSON per event.
    Ndjson,
    /// An HTML page with a space-time diagram.
    Html,
}

/// An event as data.
#[derive(Debug, Serialize)]
pub(crate) struct Exported {
    event: u64,
    nanos: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    kind: String,
    detail: String,
    /// For an effect: its name in logs and scenarios, and the JSON object of its log line.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fields: Option<Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<ExportedMessage>,
}

/// The same for the event that sends a message and the one that delivers it.
#[derive(Debug, Serialize)]
struct ExportedMessage {
    name: String,
    from: String,
    to: String,
    sent: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    delivered: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<u64>,
}

/// Writes the intact part of a trace in another format.
pub(crate) fn run(flags: &Flags) -> Result<Exit, Exit> {
    if flags.to == Target::Perfetto && flags.out.is_none() && io::stdout().is_terminal() {
        return Err(fail(Exit::Configuration, "this format is binary: name a file with --out"));
    }
    let trace = trace::read(&flags.file)?;
    trace::warn_of_damage(&trace);
    let events = Events::read(&trace.events);
    let places = places(flags, &events).map_err(|reason| fail(Exit::Configuration, reason))?;
    let write = |to: &mut dyn Write| {
        let mut to = BufWriter::new(to);
        match flags.to {
            Target::Perfetto => perfetto::write(&events, places, &mut to)?,
            Target::Shiviz => shiviz(&events, places, &mut to)?,
            Target::Ndjson => ndjson(&events, places, &mut to)?,
            Target::Html => {
                to.write_all(report::of_trace(&trace, &events, flags.until.and(places.last())).as_bytes())?
            }
        }
        to.flush()
    };
    match &flags.out {
        None => note(write(&mut io::stdout().lock())),
        Some(path) => {
            output::prepare_other_than(&flags.file, path)?;
            let written = File::create(path).and_then(|mut file| write(&mut file));
            written.map_err(|reason| output::refuse(path, &reason))?;
        }
    }
    Ok(trace::exit(&trace))
}

/// The index range of the requested events.
fn places(flags: &Flags, events: &Events<'_>) -> Result<Range<usize>, String> {
    let all = events.all();
    let count = all.len();
    let end = Seconds::from_nanos(all.last().map_or(0, |event| event.nanos));
    // The events at a moment: one, or for a time all those of its millisecond, which may be none.
    let at = |moment| match moment {
        Moment::Event(number) => events
            .place(number)
            .map(|place| place..place + 1)
            .ok_or_else(|| format!("there is no event {number}: the trace has {count} events")),
        Moment::Time(time) if time > end => Err(format!("the trace ends after {end} s, before {time} s")),
        Moment::Time(time) => Ok(all.partition_point(|event| Seconds::from_nanos(event.nanos) < time)
            ..all.partition_point(|event| Seconds::from_nanos(event.nanos) <= time)),
    };
    match (flags.from.map(at).transpose()?, flags.until.map(at).transpose()?) {
        (Some(from), Some(until)) if from.start >= until.end => {
            Err("--from names a later event than --until".to_owned())
        }
        (from, until) => Ok(from.map_or(0, |from| from.start)..until.map_or(count, |until| until.end)),
    }
}

fn ndjson(events: &Events<'_>, places: Range<usize>, to: &mut impl Write) -> io::Result<()> {
    for place in places {
        // JSON escapes only some control characters, and `fields` may hold any.
        writeln!(to, "{}", printable(&serde_json::to_string(&Exported::of(events, place))?))?;
    }
    Ok(())
}

/// Timers and disk operations are omitted, because ShiViz draws every event and these connect no nodes.
fn shiviz(events: &Events<'_>, places: Range<usize>, to: &mut impl Write) -> io::Result<()> {
    type Clock = BTreeMap<String, u64>;
    // The second line is the delimiter between runs, which is unused.
    writeln!(to, "{SHIVIZ_LINE}\n")?;
    let mut clocks: BTreeMap<String, Clock> = BTreeMap::new();
    // Vector clocks of messages in flight, by the index of the delivery event.
    let mut carried: BTreeMap<usize, Clock> = BTreeMap::new();
    for place in places {
        let event = &events.all()[place];
        if matches!(event.kind, "timer" | "disk-write" | "disk-sync") {
            continue;
        }
        let name = if event.is_at_machine() { events.name(event.node) } else { "simulator" };
        let host = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let clock = clocks.entry(host.clone()).or_default();
        for (other, count) in carried.remove(&place).unwrap_or_default() {
            let known = clock.entry(other).or_default();
            *known = count.max(*known);
        }
        *clock.entry(host.clone()).or_default() += 1;
        if let Some(Fate::Delivered(arrival)) = events.message(place).map(|message| message.fate)
            && arrival > place
        {
            carried.insert(arrival, clock.clone());
        }
        // ShiViz is a web page, and is not trusted to escape markup.
        let said = printable(&events.said(event)).replace('<', "‹");
        writeln!(to, "{host} {} {} {} {said}", serde_json::to_string(clock)?, event.number, event.nanos)?;
    }
    Ok(())
}

impl Exported {
    /// The event at this index, which must exist.
    pub(crate) fn of(events: &Events<'_>, place: usize) -> Self {
        let event = &events.all()[place];
        let number = |place: usize| events.all()[place].number;
        let message = events.message(place).map(|message| {
            let (delivered, dropped) = match message.fate {
                Fate::Delivered(place) => (Some(number(place)), None),
                Fate::Dropped(place) => (None, Some(number(place))),
                Fate::Untold => (None, None),
            };
            let [name, from, to] =
                [message.name, events.name(message.from), events.name(message.to)].map(printable);
            ExportedMessage { name, from, to, sent: number(message.sent), delivered, dropped }
        });
        Self {
            event: event.number,
            nanos: event.nanos,
            node: event.is_at_machine().then(|| printable(events.name(event.node))),
            kind: printable(event.kind),
            detail: printable(&events.detail(event)),
            name: event.name().map(|name| printable(&name)),
            fields: event.name().and_then(|_| serde_json::from_str(event.detail).ok()),
            message,
        }
    }
}

/// Events for the tests of everything that looks into traces.
#[cfg(test)]
pub(crate) const SAMPLE: &str = "\
0 0 n0 note start server-1 1 #00
1 0 n1 note start client-1 1 #00
2 1000000000 n0 timer  #00
3 1000000000 n0 sent c7 n1 Protocol live 900 bytes #00
4 2000000000 n0 note kill server-1 torn #00
5 3000000000 n1 delivered c7 n0 Protocol live 900 bytes #00
6 3000000000 n1 effect Core(Sealed { round: Round(1) }) #00
7 9000000000 n0 note start server-1 2 #00
";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_carries_the_clock_of_the_moment_at_which_it_was_sent() {
        let delivery = |places| {
            let mut log = Vec::new();
            shiviz(&Events::read(SAMPLE), places, &mut log).unwrap();
            String::from_utf8(log).unwrap().lines().last().unwrap().to_owned()
        };
        let rest = "5 3000000000 delivered c7 server-1 Protocol live 900 bytes";
        assert_eq!(delivery(0..6), format!(r#"client-1 {{"client-1":2,"server-1":2}} {rest}"#));
        assert_eq!(delivery(4..6), format!(r#"client-1 {{"client-1":1}} {rest}"#), "it was sent before");
    }
}
