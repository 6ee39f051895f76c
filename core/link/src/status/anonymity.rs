//! Says in one sentence among how many clients a message hides, and who can identify its author.
//!
//! A node claims only what it enforces or has seen in a header. Only a server knows its own list of clients.

use super::client::{ClientView, Floors};
use super::server::ServerView;
use super::view::View;

/// Who can identify an author in any instance, besides servers.
const OTHERS: &str = "by all other participants together, or by comparing many rounds";

/// The addition for a node that cannot tell whether registration is open.
const UNLESS_LISTED: &str =
    "unless a server lists the clients, the aggregator can also fill a round with its own";

pub(super) fn anonymity(view: &View) -> String {
    let floor = match view {
        View::Server(view) => return of_server(view),
        View::Client(ClientView { is_unpinned: true, .. }) => {
            return "this client pins no server, so a message may hide among no other client: any party that \
                    supplies its servers can identify the author"
                .to_owned();
        }
        View::Client(ClientView { floors: Some(Floors { own, round }), .. }) => {
            format!(" (this client requires {own}, and its last round required {round})")
        }
        View::Aggregator(view) if !view.round.roster.is_empty() => {
            format!(" (the last round required {})", view.round.min_participants)
        }
        View::Aggregator(_) | View::Relay(_) | View::Client(_) | View::Reader(_) => String::new(),
    };
    format!(
        "a message hides among the participants of its round{floor}, less the dishonest ones; the author can be \
         identified by all its pinned servers together, {OTHERS}; {UNLESS_LISTED}"
    )
}

fn of_server(view: &ServerView) -> String {
    let floor = view.own_floor;
    let Some(listed) = view.listed_clients else {
        return format!(
            "this server accepts any client, so a message may hide among no honest one despite the floor of \
             {floor}: unless another server lists the clients, the aggregator can identify an author by filling \
             a round with its own"
        );
    };
    if floor < 2 {
        return "this server allows rounds with one participant, in which a message hides among no other \
                client and every reader can identify its author"
            .to_owned();
    }
    let among = match view.max_absent {
        _ if floor > listed => format!("{floor} listed clients, once that many are listed"),
        Some(_) => format!("{floor} of the {listed} listed clients"),
        None => format!("{floor} of the {listed} listed clients (the floor does not follow the list)"),
    };
    format!(
        "if its author pins this server, a message hides among at least {among}, less the dishonest ones; the \
         author can be identified by all its pinned servers together, {OTHERS}"
    )
}
