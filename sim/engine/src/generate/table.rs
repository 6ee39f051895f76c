//! Everything that a generated procedure can do. `template` explains the notation, and `instance` the placeholders.
//!
//! `START`, `STOP`, `CRASH` and `RESTART` stand for that action on the row's node, and `FIRST_MAX_ABSENT` for the
//! servers' setting in the topology.

use zipnet_sim_world::random::Random;

use super::instance::Given::{Byzantine, Descriptor, MaxAbsent, Relays, Standby, Tampering};
use super::instance::Kind::{
    Aggregator, Any, Archive, Client, Founder, Guest, Member, Reader, Relay, Resuming, Server,
};
use super::row::Hold::{Once, Part, Process, Shared};
use super::row::{Begin, Needs, Row};
use super::{changes, commands, mistakes, template};

/// A fault can make a process slow to stop. `RESTART` comes first, because it contains `START`.
pub(super) const ABBREVIATIONS: [(&str, &str); 4] = [
    ("RESTART", "restart = { node = $node, signal = '<TERM|KILL>', down = '<10..2000>ms', within = '2m' }"),
    ("START", "start = { node = $node, bootstrap = $other_servers }"),
    ("STOP", "stop = { node = $node, signal = '<TERM|TERM|KILL>', within = '2m' }"),
    ("CRASH", "crash = { node = $node, disk = '<torn|prefix|lose-all|keep-all>' }"),
];

pub(super) const LIST_ALL_CLIENTS: &str = "allow-clients = { node = $keepers, clients = $clients }";
pub(super) const STATE_SERVERS: &str = "publish-statement = { operator = $operator, servers = $stated }";
const HONEST_AGAIN: &str =
    "lie = { node = $node, deviation = 'honest' }; restart = { node = $node, signal = 'KILL' }";

/// A node is Byzantine. Each deviation lets rounds go on once the node is honest again.
const fn lie(name: &'static str, on: &'static [super::instance::Kind], actions: &'static str) -> Row {
    Row::does(name, on, actions)
        .ending(Needs::Process, HONEST_AGAIN)
        .holding(Part("behavior"))
        .given(&[Byzantine])
}

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    // Processes.
    Row::does("stop", &[Any], "STOP").down_until("START").weight(6),
    Row::does("crash", &[Any], "CRASH").down_until("START").weight(6),
    Row::does("restart", &[Any], "RESTART").weight(6),
    Row::fault("crash-loop", &[Any], "crash = { AIM, down = { min = '50ms', max = '2s' } }").holding(Process),
    Row::fault("freeze", &[Any], "pause = { AIM, LASTS }").holding(Process).weight(3),
    Row::fault("suspend", &[Any], "suspend = { AIM, LASTS }").holding(Process).weight(3),
    Row::does("suspend-vm", &[Any], "suspend = { node = $node, for = '<1000..40000>ms', virtual_machine = true }"),
    Row::does("absence", &[Member, Reader], "<STOP|CRASH>").down_until("START").lasting(20_000, 90_000).weight(4),
    Row::does("quiet", &[Any], "wait = { for = '<8..150>s' }").holding(Shared("time")).weight(1),
    Row::change("mistake", &[Any], mistakes::start_with_a_wrong_setting),

    // Disks.
    Row::does("new-disk", &[Aggregator, Relay, Client], "CRASH; wipe = { node = $node }").down_until("START"),
    Row::does("new-server-disk", &[Server], "CRASH; wipe = { node = $node }").down_until("START").costing_a_vote(),
    Row::does("founder-disk", &[Server],
        "CRASH; wipe = { node = $node }; set-env = { node = $node, env = { ZIPNET_FOUNDER = 'true' } }")
        .down_until("START; set-env = { node = $node, env = { ZIPNET_FOUNDER = '' } }")
        .given(&[Descriptor]).costing_a_vote(),
    Row::does("full-disk", &[Aggregator, Member], "disk = { node = $node, state = 'full' }")
        .until("disk = { node = $node, state = 'sound' }").holding(Part("disk")).weight(3),
    Row::does("failed-disk", &[Server],
        "disk = { node = $node, state = '<full|failing|dead>', may_exit = true }; wait = { for = '<500..8000>ms' };
         stop = { node = $node, signal = 'KILL' }; disk = { node = $node, state = 'sound' }")
        .down_until("START").weight(1),
    Row::fault("slow-disk", &[Any], "slow-disk = { AIM, LASTS, takes = '<20..1000>ms' }"),
    Row::does("damage", &[Aggregator], "STOP; damage = { node = $node, how = '<bit-rot|misdirected>' }")
        .down_until("START").weight(1),

    // The network.
    Row::fault("cut-off", &[Any], "partition = { AIM, LASTS, one_way = <false|false|true> }").weight(6),
    Row::does("cut-link", &[Any], "partition = { node = $node, from = $other, one_way = <false|false|true> }")
        .with(&[Server, Aggregator, Relay]).until("heal = {}").holding(Shared("partition")).weight(4),
    Row::fault("slow-link", &[Any], "slow = { AIM, LASTS, latency = { median = '<100..900>ms', p99 = '2s' } }"),
    Row::fault("lossy-link", &[Any], "lossy = { AIM, LASTS, loss = { permille = <50..400> } }"),
    Row::fault("narrow-link", &[Any], "narrow = { AIM, LASTS, kib = <8..128> }"),
    Row::fault("throttle", &[Client], "throttle = { AIM, LASTS, route = '<udp|udp|tcp>', kib = <1|2|4> }").lasting(15_000, 150_000),
    Row::fault("reset", &[Any], "reset = { AIM }").lasting(100, 5_000).weight(3),
    Row::change("move", &[Server, Aggregator], changes::change_address).holding(Once),

    // Processors and clocks.
    Row::fault("slow-cpu", &[Any], "slow-cpu = { AIM, LASTS, takes = '<1..20>ms' }").weight(1),
    Row::fault("drift", &[Any], "drift = { AIM, LASTS, permille = <500|900|1100|4000> }").weight(1),
    Row::fault("clock", &[Any], "clock = { AIM, jump = '<1..600>s', back = <false|true> }").lasting(100, 200),

    // Members and their settings.
    Row::does("late-signatures", &[Server],
        "delay-signatures = { node = $node, for = '<3..30>s', records = <1|1|8> }").weight(4),
    Row::does("delist", &[Client], "allow-clients = { node = <$keepers|$some_keepers>, clients = $other_clients }")
        .until(LIST_ALL_CLIENTS).holding(Shared("lists")).given(&[Descriptor]).weight(3),
    Row::does("pending", &[Client],
        "allow-clients = { node = <$keepers|$some_keepers>, clients = $other_clients, <pending|accepted> = $node }")
        .until(LIST_ALL_CLIENTS).holding(Shared("lists")).given(&[Descriptor]).weight(3),
    Row::does("absences", &[Server],
        "set-env = { node = <$node|$servers>, env = { ZIPNET_MAX_ABSENT = '<0|1|34%|50%>' } }")
        .until("set-env = { node = 'server:all', env = { ZIPNET_MAX_ABSENT = 'FIRST_MAX_ABSENT' } }")
        .holding(Shared("absences")).given(&[MaxAbsent]).weight(3),
    Row::does("refuse", &[Server], "refuse = { node = $node, client = $other }").with(&[Client])
        .ending(Needs::Process, "refuse = { node = $node, client = $other, withdraw = true }"),
    Row::does("new-key", &[Client], "STOP").down_until(
        "start = { node = $node, identity = 'fresh', state = 'empty', bootstrap = $servers };
         allow-clients = { node = $keepers, clients = $clients }").weight(1),
    Row::change("join", &[Server], changes::add_client),
    Row::does("pin", &[Client, Reader], "set-env = { node = $node, env = { ZIPNET_SERVERS = @other } }; RESTART")
        .with(&[Server]).ending(Needs::Process, "set-env = { node = $node, env = { ZIPNET_SERVERS = '' } }; RESTART")
        .weight(1),

    // Aggregators and relays.
    Row::does("switch", &[Aggregator], "approve = { node = $running_servers, aggregator = $node }").given(&[Standby]),
    Row::change("replace-aggregator", &[Aggregator], changes::replace_aggregator),
    Row::does("drop-relays", &[Aggregator, Client], "set-env = { node = $node, env = { ZIPNET_RELAYS = '' } }; RESTART")
        .ending(Needs::Process, "set-env = { node = $node, env = { ZIPNET_RELAYS = @relays } }; RESTART")
        .given(&[Relays]).weight(1),

    // Servers and operators.
    Row::change("transfer", &[Server], changes::transfer_leadership),
    Row::change("add-server", &[Server], changes::add_server),
    Row::change("remove-server", &[Server], changes::remove_server),
    Row::change("replace-server", &[Server], changes::replace_server).weight(2),
    Row::change("replace-operator", &[Server], changes::replace_operator).given(&[Descriptor]),
    Row::change("new-secret", &[Server], changes::change_secret),
    Row::change("new-log", &[Server], changes::start_new_log).holding(Once),
    Row::change("migrate", &[Server], changes::migrate).holding(Once),
    Row::does("stray-log", &[Server],
        "CRASH; partition = { node = $node }; start = { node = $node, state = 'empty', bootstrap = 'none' };
         wait = { for = '3s' }; STOP; heal = {}").down_until("START").costing_a_vote(),
    Row::does("unlist-servers", &[Server], "allow-servers = { node = $node, servers = $node }")
        .until("allow-servers = { node = $node, servers = $listed_servers }").given(&[Descriptor]).weight(1),
    Row::does("restate", &[Server], STATE_SERVERS).given(&[Descriptor]).weight(1),
    Row::does("misstate", &[Server], "publish-statement = { operator = $operator, servers = $spare_server }")
        .until(STATE_SERVERS).holding(Shared("statements")).weight(1),

    // The operators' commands.
    Row::commands("pass-on", &[Server, Aggregator], commands::pass_on).weight(12),
    Row::commands("admit-member", &[Server], commands::admit_member).weight(6),
    Row::commands("remove-member", &[Server], commands::remove_member).weight(4),
    Row::commands("add-standby", &[Server], commands::add_standby),
    Row::commands("further-server", &[Server], commands::add_server),
    Row::commands("rotate-server", &[Server], commands::rotate_server),
    Row::commands("drop-server", &[Server], commands::remove_server).weight(4),
    // Readers and archives.
    Row::does("web-server", &[Archive],
        "serve = { node = $node, state = '<down|throttled|stale|truncated|forged|empty|altered|unsigned|missigned|\
         gapped|corrupt|fileless>' }").until("serve = { node = $node, state = 'sound' }").lasting(10_000, 90_000),
    Row::does("corrupt-archive", &[Archive], "CRASH; corrupt = { node = $node, what = '<length|record>' }")
        .down_until("START"),
    Row::does("corrupt-position", &[Resuming],
        "CRASH; corrupt = { node = $node, what = '<position-digest|position-round|older-position>' }")
        .down_until("START"),
    Row::does("end-logs", &[Archive], "end-logs = { from = $node<|, operators = $some_operators> }")
        .given(&[Descriptor]),

    // Attestation.
    Row::does("release", &[Guest],
        "admit = { images = ['v1', 'v2'], node = ['server:all', 'aggregator:all', 'client:all'] };
         upgrade = { node = $node, image = 'v2' }; RESTART"),
    Row::does("platform", &[Guest], "platform = { node = $node, state = '<silent|debug|absent>' }; RESTART")
        .ending(Needs::Process, "platform = { node = $node, state = 'sound' }; RESTART").weight(1),
    Row::does("collateral", &[Guest], "raise-bar = { update = 'early' }; fetch-collateral = { node = $guests }")
        .weight(1),

    // Faults that change messages.
    Row::fault("repeat", &[Any], "repeat = { AIM, LASTS }").given(&[Tampering]),
    Row::fault("forge", &[Any], "forge = { AIM, LASTS }").given(&[Tampering]),
    Row::fault("omit", &[Any], "omit = { AIM, LASTS }").given(&[Tampering]),

    // Dishonest parties. A server that signs anything may retire itself.
    lie("dishonest-server", &[Server],
        "lie = { node = $node, deviation = '<say-nothing|stale-partial|forge-signatures|forge-offers|replay-approvals|\
         cover-failed-rounds|refuse-everybody>' }").weight(6),
    lie("dishonest-aggregator", &[Aggregator],
        "lie = { node = $node, deviation = '<exclude-client|single-participant|forge-participants|invent-committee|\
         sign-anything|forge-signatures|strip-signatures|withhold-records|forge-offers|replay-bundles|\
         send-junk-headers>' }").weight(6),
    lie("dishonest-relay", &[Relay],
        "lie = { node = $node, deviation = '<exclude-client|single-participant|forge-participants|write-noise|\
         sign-anything|forge-signatures|strip-signatures>' }").weight(4),
    lie("dishonest-client", &[Client],
        "lie = { node = $node, deviation = '<sign-anything|write-noise|say-nothing>' }").weight(4),
    // These show only in a handshake, or in what a node announces at its start.
    lie("dishonest-hello", &[Server], "lie = { node = $node, deviation = 'forge-group-proof' }; RESTART"),
    lie("extremes", &[Server, Aggregator, Client], "lie = { node = $node, deviation = 'sign-extremes' }; RESTART"),
    // A key stays leaked, so a second time could leave no honest server.
    Row::does("forged-records", &[Founder],
        "lie = { node = $other_servers, deviation = 'leak-identity-key' };
         lie = { node = $aggregators, deviation = 'forge-next-records' }; wait = { for = '<3..15>s' };
         lie = { node = $aggregators, deviation = 'honest' }; lie = { node = $other_servers, deviation = 'honest' }")
        .holding(Once).given(&[Byzantine, Descriptor]).weight(1),
    Row::does("two-statements", &[Server],
        "publish-statement = { operator = $operator, servers = $spare_server, except = $some_clients }")
        .until(STATE_SERVERS).holding(Shared("statements")).given(&[Byzantine]),
];

/// One of the table's faults, for a swarm.
pub(crate) fn draw_fault(random: &mut Random) -> String {
    let faults = ROWS.iter().filter_map(|row| match row.begins {
        Begin::Fault(fault) => Some((fault, row.on)),
        Begin::Actions(_) | Begin::Change(_) | Begin::Commands(_) => None,
    });
    let (fault, on) = *random.pick(&Vec::from_iter(faults)).expect("the table has faults");

    let anybody =
        "<server:any|server:any|server:leader|server:leader|aggregator:any|aggregator:any|client:any>";
    let target = if on == [Client] { "client:any" } else { anybody };
    fill_fault(fault, target, "'<100..5000>ms'", "{ min = '100ms', max = '<1|8|30>s' }", random)
}

/// Fills in a fault's `AIM` and `LASTS`, and draws its values.
pub(super) fn fill_fault(
    fault: &str,
    target: &str,
    mean_gap: &str,
    lasts: &str,
    random: &mut Random,
) -> String {
    let aimed = fault.replace("AIM", &format!("target = '{target}', mean_gap = {mean_gap}"));
    template::draw(&aimed.replace("LASTS", &format!("lasts = {lasts}")), random)
}
