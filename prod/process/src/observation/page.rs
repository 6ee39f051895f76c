//! The status page for browsers: read-only, without scripts, and made of the same data as `/status` and `/nodes`.

use maud::{DOCTYPE, Html, html};
use zipnet_core::types::id::Role;
use zipnet_link::status::{Diagnostic, NodeStatus, Nodes, Status, View};

/// The content security policy. The page loads nothing, even if a peer managed to inject markup.
pub(super) const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";

const REFRESH_S: u32 = 5;

pub(super) fn render(view: &View, status: &Status, nodes: &Nodes) -> String {
    let (state, class) = if status.ready { ("Ready", "ready") } else { ("Not ready", "stalled") };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="refresh" content=(REFRESH_S);
                title { (state) ": " (status.role) " of " (status.instance) }
                style { (Html::from_already_escaped_const(include_str!("page.css"))) }
            }
            body {
                header {
                    h1 { (status.instance) " " span .state.(class) { (state) } }
                    p .quiet { (status.role) " " code { (status.peer) } }
                }
                main {
                    (matters("cause", &status.causes))
                    (matters("note", &status.notes))
                    (facts(view, status))
                    (node_table(nodes, &status.peer))
                    (rounds(view))
                }
                footer .quiet {
                    "Refreshes every " (REFRESH_S) " seconds. Data: "
                    @for path in ["status", "nodes", "records", "metrics", "readyz"] { a href=(path) { (path) } " " }
                }
            }
        }
    };
    page.into_string()
}

fn matters(class: &str, matters: &[Diagnostic]) -> Html {
    html! {
        @for matter in matters { p .matter.(class) { strong { (matter.name) } (matter.text) } }
    }
}

fn facts(view: &View, status: &Status) -> Html {
    let fact = |name: &str, value: String, detail: String| {
        html! {
            div { dt { (name) } dd { (value) small .quiet { (detail) } } }
        }
    };
    let none = || "none".to_owned();
    let round = |round: Option<u64>| round.map_or_else(none, |round| format!("r{round}"));
    let age = status
        .finalized_age_s
        .map_or_else(|| "since this node started".to_owned(), |age| format!("{age} s ago"));
    let participants = status.finalized_participants.map_or_else(none, |count| count.to_string());
    let floor = status.floor_in_words().unwrap_or_default();
    let sizes = match view.common().params.code() {
        Some(code) => format!("up to {} bytes", code.max_message_bytes()),
        None => format!("{} × {} bytes", view.common().params.num_slots(), view.common().params.slot_bytes()),
    };
    html! {
        dl {
            (fact("Last round", round(status.finalized_round), age))
            (fact("Participants", participants, floor))
            (fact("Layout", view.common().params.layout().to_string(), sizes))
            @if view.role() != Role::Client {
                (fact("Open round", round(status.open_round), status.awaits.clone().unwrap_or_default()))
                (fact("Clients", status.clients.to_string(), "registered".to_owned()))
            }
        }
    }
}

fn node_table(nodes: &Nodes, me: &str) -> Html {
    html! {
        @if !nodes.nodes.is_empty() {
            h2 { "Nodes" }
            table .nodes {
                thead { tr { @for column in NodeStatus::COLUMNS { th { (column) } } } }
                tbody {
                    @for node in &nodes.nodes {
                        tr .me[node.peer == me] .away[!node.linked] title=(node.peer) {
                            @for (column, cell) in NodeStatus::COLUMNS.into_iter().zip(node.cells()) {
                                td data-label=(column) { (cell) }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn rounds(view: &View) -> Html {
    html! {
        @if !view.records().is_empty() {
            h2 { "Recent rounds" }
            table {
                thead {
                    tr {
                        th { "round" } th { "participants" } th { "servers" } th { "confirmed" }
                        @if view.common().params.code().is_some() { th { "verdict" } }
                    }
                }
                tbody {
                    @for record in view.records().iter().rev().take(8) {
                        tr {
                            td { (record.round) }
                            td { (record.participants) }
                            td { (record.servers.len()) }
                            td { @if record.confirmed { "yes" } @else { "not yet" } }
                            @if let Some(status) = record.status { td { (status.verdict.name()) } }
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view_sample::{self as sample, edit, parts};

    #[test]
    fn text_of_operators_and_peers_stays_text() {
        let hostile = "<script>alert(1)</script>";
        let view = edit!(
            sample::lonely("", zipnet_core::types::id::PeerId::default(), Role::Server),
            common.instance = hostile.to_owned(),
            common.warnings = vec![hostile.to_owned()]
        );
        let node = NodeStatus {
            address: Some(hostile.to_owned()),
            build: Some(hostile.to_owned()),
            ..NodeStatus::default()
        };
        let page = render(
            &view,
            &Status::of(&view),
            &Nodes { nodes: vec![node], complete: true, ..Nodes::default() },
        );
        assert!(!page.contains("<script"), "{page}");
        assert_eq!(page.matches("&lt;script&gt;").count(), 5, "{page}");
        assert!(page.contains("Not ready") && page.contains("not-in-committee"), "{page}");
    }
}
