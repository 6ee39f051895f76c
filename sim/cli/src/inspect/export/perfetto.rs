//! Exports a trace in Perfetto's protobuf format. The messages at the end are the needed subset of
//! `perfetto_trace.proto`.

use core::ops::Range;
use std::collections::BTreeMap;
use std::io::{self, Write};

use prost::Message;
use zipnet_reports::events::{Event, Events, Fate};
use zipnet_reports::timeline::{self, Track};
use zipnet_reports_format::words::{printable, shortened};

// The values of `TrackEvent.Type`.
const SLICE_BEGIN: i32 = 1;
const SLICE_END: i32 = 2;
const INSTANT: i32 = 3;

/// The maximum length of an event's name. The full text is among its arguments.
const NAME_LETTERS: usize = 48;

/// Writes the events at these places as instants, and steps, rounds and faults as slices.
pub(super) fn write(events: &Events<'_>, places: Range<usize>, to: &mut impl Write) -> io::Result<()> {
    let Some(last) = places.clone().last() else { return Ok(()) };
    let mut writer = Writer { to, tracks: BTreeMap::new() };
    let all = events.all();
    for span in
        timeline::spans(events).into_iter().filter(|span| span.from <= last && span.to >= places.start)
    {
        let track = match span.track {
            Track::Steps => "steps".to_owned(),
            Track::Rounds => "rounds".to_owned(),
            Track::Leads { node } if node.contains("aggregator") => format!("{node}: in use"),
            Track::Leads { node } => format!("{}: leader", events.name(node)),
            Track::Faults { node, part } => format!("{}: {part}", events.name(node)),
        };
        let begin = TrackEvent { r#type: SLICE_BEGIN, name: span.label, ..TrackEvent::default() };
        writer.event(&track, all[span.from.max(places.start)].nanos, begin)?;
        writer.event(
            &track,
            all[span.to.min(last)].nanos,
            TrackEvent { r#type: SLICE_END, ..TrackEvent::default() },
        )?;
    }
    for place in places.clone() {
        let (event, message) = (&all[place], events.message(place));
        let detail = printable(&events.detail(event));
        let name = message
            .map_or_else(|| name(event, &detail), |message| format!("{} {}", event.kind, message.name));
        let mut instant = TrackEvent {
            r#type: INSTANT,
            name: shortened(&name, NAME_LETTERS),
            categories: vec![printable(event.kind)],
            debug_annotations: vec![
                DebugAnnotation {
                    name: "event".to_owned(),
                    uint_value: Some(event.number),
                    string_value: None,
                },
                DebugAnnotation { name: "detail".to_owned(), uint_value: None, string_value: Some(detail) },
            ],
            ..TrackEvent::default()
        };
        if let Some(message) = message
            && let Fate::Delivered(arrival) = message.fate
            && places.contains(&message.sent)
            && places.contains(&arrival)
        {
            let flows =
                if place == arrival { &mut instant.terminating_flow_ids } else { &mut instant.flow_ids };
            flows.push(all[arrival].number);
        }
        let track = if event.is_at_machine() { events.name(event.node) } else { "simulator" };
        writer.event(track, event.nanos, instant)?;
    }
    Ok(())
}

/// Perfetto colors events by name, so the name of an effect omits its values.
fn name(event: &Event<'_>, detail: &str) -> String {
    let other = if matches!(event.kind, "note" | "fault") { detail } else { event.kind };
    event.name().map_or_else(|| other.to_owned(), Into::into)
}

struct Writer<W> {
    to: W,
    /// The ids of the tracks that were described, by name.
    tracks: BTreeMap<String, u64>,
}

impl<W: Write> Writer<W> {
    fn event(&mut self, track: &str, nanos: u64, event: TrackEvent) -> io::Result<()> {
        if !self.tracks.contains_key(track) {
            let uuid = u64::try_from(self.tracks.len() + 1).map_err(io::Error::other)?;
            self.tracks.insert(track.to_owned(), uuid);
            let track_descriptor = Some(TrackDescriptor { uuid, name: printable(track) });
            self.packet(TracePacket { track_descriptor, ..TracePacket::default() })?;
        }
        let track_event = Some(TrackEvent { track_uuid: self.tracks[track], ..event });
        self.packet(TracePacket { timestamp: Some(nanos), track_event, ..TracePacket::default() })
    }

    /// Concatenated protobuf traces form a single trace.
    fn packet(&mut self, packet: TracePacket) -> io::Result<()> {
        let packet = vec![TracePacket { trusted_packet_sequence_id: 1, ..packet }];
        self.to.write_all(&Trace { packet }.encode_to_vec())
    }
}

#[derive(Message)]
struct Trace {
    #[prost(message, repeated, tag = "1")]
    packet: Vec<TracePacket>,
}

#[derive(Message)]
struct TracePacket {
    #[prost(uint64, optional, tag = "8")]
    timestamp: Option<u64>,
    #[prost(uint32, tag = "10")]
    trusted_packet_sequence_id: u32,
    #[prost(message, optional, tag = "11")]
    track_event: Option<TrackEvent>,
    #[prost(message, optional, tag = "60")]
    track_descriptor: Option<TrackDescriptor>,
}

#[derive(Message)]
struct TrackDescriptor {
    #[prost(uint64, tag = "1")]
    uuid: u64,
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Message)]
struct TrackEvent {
    #[prost(message, repeated, tag = "4")]
    debug_annotations: Vec<DebugAnnotation>,
    #[prost(int32, tag = "9")]
    r#type: i32,
    #[prost(uint64, tag = "11")]
    track_uuid: u64,
    #[prost(string, repeated, tag = "22")]
    categories: Vec<String>,
    #[prost(string, tag = "23")]
    name: String,
    #[prost(fixed64, repeated, packed = "false", tag = "47")]
    flow_ids: Vec<u64>,
    #[prost(fixed64, repeated, packed = "false", tag = "48")]
    terminating_flow_ids: Vec<u64>,
}

#[derive(Message)]
struct DebugAnnotation {
    #[prost(uint64, optional, tag = "3")]
    uint_value: Option<u64>,
    #[prost(string, optional, tag = "6")]
    string_value: Option<String>,
    #[prost(string, tag = "10")]
    name: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::export::SAMPLE;

    #[test]
    fn a_message_is_a_flow_and_a_fault_a_slice_that_ends_with_the_export() {
        let mut bytes = Vec::new();
        write(&Events::read(SAMPLE), 3..7, &mut bytes).unwrap();
        let (mut tracks, mut lines) = (BTreeMap::new(), Vec::new());
        for packet in Trace::decode(&bytes[..]).unwrap().packet {
            tracks.extend(packet.track_descriptor.map(|track| (track.uuid, track.name)));
            let Some(TrackEvent { r#type: kind, track_uuid, name, flow_ids, terminating_flow_ids, .. }) =
                packet.track_event
            else {
                continue;
            };
            let (second, track) = (packet.timestamp.unwrap() / 1_000_000_000, &tracks[&track_uuid]);
            lines.push(format!("{second} {track} {kind} {name} {flow_ids:?} {terminating_flow_ids:?}"));
        }
        let expected = [
            "2 server-1: process 1 crashed [] []",
            "3 server-1: process 2  [] []",
            "1 server-1 3 sent live [5] []",
            "2 server-1 3 kill server-1 torn [] []",
            "3 client-1 3 delivered live [] [5]",
            "3 client-1 3 sealed [] []",
        ];
        assert_eq!(lines, expected);
    }
}
