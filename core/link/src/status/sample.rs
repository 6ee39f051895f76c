//! Views for tests, and [`edit`] to vary them. The tests of other crates include this file.
#![allow(dead_code, reason = "each crate uses a part")]

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::status::{
    AggregatorChoice, AggregatorView, ClientView, CommonView, ConsensusView, Exclusions, Progress,
    ReaderView, RecordView, RelayView, RoundView, RoutingView, ServerView, View,
};

/// A view with some other values, as in `edit!(view, common.me = peer, server.own_floor = 2)`. Each path begins with a
/// method of [`Parts`].
macro_rules! edit {
    ($view:expr $(, $part:ident $(. $field:ident)* = $value:expr)+ $(,)?) => {{
        let mut view = $view;
        $((*parts(&mut view).$part()) $(. $field)* = $value;)+
        view
    }};
}
pub(crate) use edit;

/// The view of a node that has just started, and has no links.
pub(crate) fn lonely(instance: &str, me: PeerId, role: Role) -> View {
    let progress = Progress {
        uptime: Duration::ZERO,
        finalized: None,
        finalized_count: 0,
        stall_after: Duration::from_secs(18),
    };
    let common = CommonView {
        instance: instance.to_owned(),
        params: RoundParams::DEFAULT,
        me,
        progress,
        ..CommonView::default()
    };
    let round = RoundView { min_participants: 1, ..RoundView::default() };
    match role {
        Role::Server => View::Server(Box::new(ServerView {
            common,
            round,
            own_floor: 1,
            consensus: ConsensusView { is_settled: true, first_voters: 3, ..ConsensusView::default() },
            ..ServerView::default()
        })),
        Role::Aggregator => View::Aggregator(AggregatorView { common, round, ..AggregatorView::default() }),
        Role::Client => View::Client(ClientView { common, ..ClientView::default() }),
    }
}

/// An aggregator that sees what this server does.
pub(crate) fn as_aggregator(view: View) -> View {
    let View::Server(server) = view else { panic!("{view:?}") };
    let ServerView { common, linked, round, records, .. } = *server;
    View::Aggregator(AggregatorView { common, linked, round, records, ..AggregatorView::default() })
}

/// A relay that sees what this aggregator does.
pub(crate) fn as_relay(view: View, unaccepted_by: Vec<PeerId>) -> View {
    let View::Aggregator(AggregatorView { common, round, records, .. }) = view else { panic!("{view:?}") };
    View::Relay(RelayView {
        common,
        unaccepted_by,
        registered_clients: round.clients,
        records,
        ..RelayView::default()
    })
}

/// A reader that sees what this client does.
pub(crate) fn as_reader(view: View) -> View {
    let View::Client(ClientView { common, linked, .. }) = view else { panic!("{view:?}") };
    View::Reader(ReaderView { common, linked, ..ReaderView::default() })
}

/// Lends the parts of a view. Each method panics if the role has no such part.
pub(crate) struct Parts<'a>(&'a mut View);

pub(crate) const fn parts(view: &mut View) -> Parts<'_> {
    Parts(view)
}

macro_rules! accessors {
    ($($name:ident: $Part:ty { $($pattern:pat => $place:expr),+ $(,)? })+) => {
        impl<'a> Parts<'a> {$(
            pub(crate) fn $name(self) -> &'a mut $Part {
                match self.0 {
                    $($pattern => $place,)+
                    other => panic!("no {} in {other:?}", stringify!($name)),
                }
            }
        )+}
    };
}

accessors! {
    server: ServerView { View::Server(it) => it }
    aggregator: AggregatorView { View::Aggregator(it) => it }
    client: ClientView { View::Client(it) => it }
    reader: ReaderView { View::Reader(it) => it }
    consensus: ConsensusView { View::Server(it) => &mut it.consensus }
    aggregators: AggregatorChoice { View::Server(it) => &mut it.aggregators }
    exclusions: Exclusions { View::Server(it) => &mut it.exclusions }
    routing: RoutingView { View::Client(it) => it.routing.get_or_insert_default() }
    round: RoundView { View::Server(it) => &mut it.round, View::Aggregator(it) => &mut it.round }
    disconnected_for: Duration {
        View::Client(it) => &mut it.disconnected_for,
        View::Reader(it) => &mut it.disconnected_for,
    }
    standbys: Vec<PeerId> {
        View::Server(it) => &mut it.aggregators.standbys,
        View::Reader(it) => &mut it.standbys,
    }
    roster: Vec<PeerId> {
        View::Server(it) => &mut it.round.roster,
        View::Aggregator(it) => &mut it.round.roster,
        View::Client(it) => &mut it.roster,
    }
    with_client_list: BTreeSet<PeerId> {
        View::Server(it) => &mut it.with_client_list,
        View::Aggregator(it) => &mut it.with_client_list,
        View::Relay(it) => &mut it.with_client_list,
    }
    linked: BTreeSet<PeerId> {
        View::Server(it) => &mut it.linked,
        View::Aggregator(it) => &mut it.linked,
        View::Client(it) => &mut it.linked,
        View::Reader(it) => &mut it.linked,
    }
    records: Vec<RecordView> {
        View::Server(it) => &mut it.records,
        View::Aggregator(it) => &mut it.records,
        View::Relay(it) => &mut it.records,
        View::Client(it) => &mut it.records,
    }
}

impl<'a> Parts<'a> {
    pub(crate) const fn common(self) -> &'a mut CommonView {
        match self.0 {
            View::Server(it) => &mut it.common,
            View::Aggregator(it) => &mut it.common,
            View::Relay(it) => &mut it.common,
            View::Client(it) => &mut it.common,
            View::Reader(it) => &mut it.common,
        }
    }

    pub(crate) const fn progress(self) -> &'a mut Progress {
        &mut self.common().progress
    }
}
