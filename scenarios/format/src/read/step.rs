//! Reads and validates the `[[step]]` tables, which make up the procedure.

use core::slice;

use zipnet_facts::Variable;

use super::tables::{calls, each, id, optional_sentence, placed, sentence};
use super::version;
use crate::body::{Argument as _, Body};
use crate::diagnostic::Kind;
use crate::node::{NodeRef, Nodes, Role, Which};
use crate::reader::{Place, Reader, Value};
use crate::scenario::{ForEach, Image, Schema, Step, StepId, Until};
use crate::value::{Int, Span};
use crate::verbs::{Check, Condition, Do, read_call};
use crate::words::Plan;

/// What is known about the steps read so far.
#[derive(Default)]
struct Before {
    /// The `for_each` whose group is open, with the role of its turns if that could be read.
    group: Option<(String, Option<Role>)>,
}

pub(super) fn steps(body: &mut Body<'_, '_, '_>) -> Option<Vec<Step>> {
    let mut before = Before::default();
    let found = body.key("step").is_some();
    let steps = each(body, "step", |body, place| step(body, place, &mut before));
    body.reader.each = None;
    if !found {
        body.reader.error(Kind::Missing, 0..0, "at least one `[[step]]`", "nothing");
        return None;
    }
    steps
}

fn step(body: &mut Body<'_, '_, '_>, place: Place, before: &mut Before) -> Option<Step> {
    let id = id(body);
    let say = sentence(body, "say");
    body.reader.each = None;
    body.reader.each_unknown = false;
    let for_each = match body.value("for_each") {
        None => Some(None),
        Some(value) => for_each(body.reader, value).map(Some),
    };
    let with = match body.value("with") {
        None => Some(None),
        Some(value) => with(body.reader, value, before, &for_each).map(Some),
    };
    match (&for_each, &with) {
        (Some(Some(list)), _) => {
            let role = match list {
                ForEach::Role(role) => Some(*role),
                ForEach::Nodes(nodes) => nodes.first().map(|node| node.role),
            };
            before.group = id.clone().map(|id| (id, role));
        }
        (None, _) => before.group = id.clone().map(|id| (id, None)),
        (Some(None), Some(None)) => before.group = None,
        // The group stays open for the following steps.
        (Some(None), _) => {}
    }
    if body.key("for_each").is_some() || body.key("with").is_some() {
        body.reader.each = before.group.as_ref().and_then(|(_, role)| *role);
        // An error in `for_each` or `with` was already reported, so do not repeat it for every later `:each`.
        body.reader.each_unknown = body.reader.each.is_none() || with.is_none();
    }

    version::refuse_in_step(body);
    let schema = body.reader.schema;
    let hardened = if schema == Schema::One { body.take("hardened", None) } else { Some(None) };
    let max_pause = if schema == Schema::Two { body.take("max_pause", None) } else { Some(None) };
    let may_do_nothing = body.take("may_do_nothing", Some("false"));
    let precaution = optional_sentence(body, "precaution");
    let except = except(body);
    let by_hand = optional_sentence(body, "by_hand");
    let page = body.take("page", None);
    let verbs = placed(body, "do", "step.do", act_fits);
    let commands = super::commands::read(body);
    let untils: Vec<Option<Until>> = calls(body.value("until"))
        .into_iter()
        .map(|call| {
            let bound = |body: &mut Body<'_, '_, '_>| {
                body.take::<Span>("within", Some(version::default_within(schema)))
            };
            let (place, condition, within) = read_call(body.reader, call, "step.until", bound)?;
            condition_fits(body.reader, call, &condition);
            Some(Until { place, condition, within })
        })
        .collect();
    let untils: Option<Vec<Until>> = untils.into_iter().collect();
    let checks = placed(body, "check", "step.check", check_fits);
    if ["do", "run", "until", "check"].iter().all(|key| body.key(key).is_none()) {
        body.reader.error(
            Kind::Missing,
            body.span(),
            "`do`, `run`, `until` or `check`",
            "a step that does nothing",
        );
    }
    body.reader.each = None;
    body.reader.each_unknown = false;
    Some(Step {
        id: id?,
        say: say?,
        place,
        for_each: for_each?,
        with: with?,
        hardened: hardened?,
        may_do_nothing: may_do_nothing?,
        precaution: precaution?,
        max_pause: max_pause?,
        except: except?,
        by_hand: by_hand?,
        page: page?,
        acts: [verbs?, commands?].concat(),
        untils: untils?,
        checks: checks?,
    })
}

fn except(body: &mut Body<'_, '_, '_>) -> Option<Vec<NodeRef>> {
    let nodes = body.take::<Option<Nodes>>("except", None)?.map(|nodes| nodes.0).unwrap_or_default();
    if let Some(selector) = nodes.iter().find(|node| !matches!(node.which, Which::Number(_))) {
        let span = body.value_span("except");
        body.reader.error(
            Kind::UnknownNode,
            span,
            "single nodes, such as \"server-3\"",
            format!("`{selector}`"),
        );
        return None;
    }
    Some(nodes)
}

fn for_each(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<ForEach> {
    if value.get_ref().is_array() {
        let nodes = Vec::<NodeRef>::read(reader, value)?;
        let role = nodes.first().map(|node| node.role);
        let numbered = |node: &NodeRef| matches!(node.which, Which::Number(_)) && Some(node.role) == role;
        if !nodes.iter().all(numbered) {
            let expected = "single nodes of one role, such as [\"server-1\", \"server-2\"]";
            reader.error(Kind::Unreachable, value.span(), expected, "a list with other entries");
            return None;
        }
        return Some(ForEach::Nodes(nodes));
    }
    let written = crate::argument::text(reader, value, || {
        "a role (\"server\", \"aggregator\", \"client\") or a list of nodes".to_owned()
    })?
    .to_owned();
    let Some(role) = Role::ALL.into_iter().find(|role| role.name() == written) else {
        let known = Role::ALL.map(Role::name);
        reader.unknown(Kind::UnknownWord, value.span(), "a role or a list of nodes", &written, known);
        return None;
    };
    Some(ForEach::Role(role))
}

fn with(
    reader: &mut Reader<'_>,
    value: &Value<'_>,
    before: &Before,
    for_each: &Option<Option<ForEach>>,
) -> Option<StepId> {
    let id = StepId::read(reader, value)?;
    if for_each.as_ref().is_some_and(Option::is_some) {
        reader.error(Kind::Unreachable, value.span(), "`for_each` or `with`, not both", "both");
        return None;
    }
    match &before.group {
        Some((open, _)) if *open == id.0 => Some(id),
        Some((open, _)) => {
            let (expected, open) = (format!("`{open}`, whose group is open here"), open.clone());
            reader.error_suggesting(
                Kind::Unreachable,
                value.span(),
                expected,
                format!("`{}`", id.0),
                Some(open),
            );
            None
        }
        None => {
            let expected = "a step with `for_each` directly before this one, or separated from it only by steps `with` it";
            reader.error(Kind::Unreachable, value.span(), expected, format!("`{}`", id.0));
            None
        }
    }
}

/// Reports a count above the number of nodes of this role.
fn count_fits(reader: &mut Reader<'_>, call: &Value<'_>, role: Role, count: u64) {
    let most = reader.sizes.get("").map_or(0, |sizes| sizes.of(role));
    if count > u64::from(most) {
        let expected = format!("at most {most}: the topology has {most} {role}s");
        reader.error(Kind::ImpossibleTopology, call.span(), expected, format!("{count} {role}s"));
    }
}

/// Checks the expected numbers of registered servers and clients against the topology.
fn registry_fits(reader: &mut Reader<'_>, call: &Value<'_>, servers: Option<u64>, clients: Option<u64>) {
    if let Some(servers) = servers {
        count_fits(reader, call, Role::Server, servers);
    }
    if let Some(clients) = clients {
        count_fits(reader, call, Role::Client, clients);
    }
    if servers.is_none() && clients.is_none() {
        asks_for_nothing(reader, call, "`servers` or `clients`");
    }
}

/// `until.metric` and `check.metric` need a value to compare with.
fn metric_fits<T>(reader: &mut Reader<'_>, call: &Value<'_>, equals: Option<T>, at_least: Option<T>) {
    if equals.or(at_least).is_none() {
        asks_for_nothing(reader, call, "`equals` or `at_least`");
    }
}

pub(super) fn condition_fits(reader: &mut Reader<'_>, call: &Value<'_>, condition: &Condition) {
    match condition {
        Condition::Voters { count, .. } => count_fits(reader, call, Role::Server, count.get()),
        Condition::Registered { servers, clients } => {
            registry_fits(reader, call, servers.map(Int::get), clients.map(Int::get));
        }
        Condition::Metric { equals, at_least, .. } => metric_fits(reader, call, *equals, *at_least),
        Condition::RoundsFinalized { .. }
        | Condition::Readiness { .. }
        | Condition::CaughtUp { .. }
        | Condition::LogEvent { .. }
        | Condition::Leader { .. }
        | Condition::Exited { .. }
        | Condition::Stalled { .. }
        | Condition::Status { .. }
        | Condition::Refused { .. }
        | Condition::Outcome { .. } => {}
    }
}

fn check_fits(reader: &mut Reader<'_>, call: &Value<'_>, check: &Check) {
    match check {
        Check::Voters { exactly, .. } => count_fits(reader, call, Role::Server, exactly.get()),
        Check::Leaders { exactly } => count_fits(reader, call, Role::Server, exactly.get()),
        Check::Registry { servers, clients } => {
            registry_fits(reader, call, servers.map(Int::get), clients.map(Int::get));
        }
        Check::Roster { count, includes, excludes } => {
            if let Some(count) = count {
                count_fits(reader, call, Role::Server, count.get());
            }
            if count.is_none() && includes.is_none() && excludes.is_none() {
                asks_for_nothing(reader, call, "`count`, `includes` or `excludes`");
            }
        }
        Check::Metric { equals, at_least, .. } => metric_fits(reader, call, *equals, *at_least),
        Check::Plan { step, .. }
            if *step != Plan::Add
                && call.get_ref().get("plan").is_some_and(|plan| plan.get_ref().get("server").is_none()) =>
        {
            asks_for_nothing(reader, call, "`server`, the node that the change affects");
        }
        Check::RoundsWentOn { .. } if reader.schema == Schema::Two => {
            let expected =
                "`max_pause` in the step that causes the pause, because schema 2 bounds every pause";
            reader.error(Kind::Unreachable, call.span(), expected, "`rounds-went-on`");
        }
        Check::RunsWith {
            env,
            new_process: None,
            new_binary: None,
            new_key: None,
            new_address: None,
            servers: None,
            clients: None,
            ..
        } if env.0.is_empty() => asks_for_nothing(reader, call, "what the nodes must run with"),
        Check::ExitCode { .. }
        | Check::RunsWith { .. }
        | Check::AnnouncedDeparture { .. }
        | Check::NoRoundFinalized { .. }
        | Check::LogEvent { .. }
        | Check::NoLogEvent { .. }
        | Check::LogOrder { .. }
        | Check::Status { .. }
        | Check::Readiness { .. }
        | Check::GroupId { .. }
        | Check::LogId { .. }
        | Check::SameLog { .. }
        | Check::ArchiveIntact { .. }
        | Check::Refused { .. }
        | Check::Wiped { .. }
        | Check::OpensNoPastRound { .. }
        | Check::RoundNumbersContinue { .. }
        | Check::RoundsWentOn { .. }
        | Check::Plan { .. } => {}
    }
}

fn asks_for_nothing(reader: &mut Reader<'_>, call: &Value<'_>, expected: &str) {
    reader.error(Kind::Missing, call.span(), expected, "nothing");
}

/// Reports an action on images or platforms that the topology does not support.
fn platform_fits(reader: &mut Reader<'_>, call: &Value<'_>, act: &Do) {
    let (Do::Admit { .. }
    | Do::Platform { .. }
    | Do::RaiseBar { .. }
    | Do::Revoke { .. }
    | Do::FetchCollateral { .. }
    | Do::Approve { refused: Some(true), .. }
    | Do::Upgrade { image: Some(_), .. }) = act
    else {
        return;
    };
    if reader.images.is_empty() {
        let expected = "`image` in `[topology]`: without it, no node runs in a TDX guest";
        reader.error(Kind::ImpossibleTopology, call.span(), expected, format!("`{}`", act.verb()));
        return;
    }
    let Do::Admit { images, .. } = act else { return };
    for Image(image) in images {
        if !reader.images.contains(image) {
            let known = reader.images.clone();
            let known = known.iter().map(String::as_str);
            reader.unknown(Kind::UnknownWord, call.span(), "an image that some node boots", image, known);
        }
    }
}

fn act_fits(reader: &mut Reader<'_>, call: &Value<'_>, act: &Do) {
    platform_fits(reader, call, act);
    let mut expect_role = |role: Role, nodes: &[NodeRef]| {
        if let Some(other) = nodes.iter().find(|node| node.role != role) {
            reader.error(Kind::UnknownNode, call.span(), format!("a {role}"), format!("`{other}`"));
        }
    };
    match act {
        Do::Retire { node, .. } => expect_role(Role::Server, slice::from_ref(node)),
        Do::Approve { node, aggregator, .. } => {
            expect_role(Role::Aggregator, slice::from_ref(aggregator));
            expect_role(Role::Server, &node.0);
        }
        Do::Refuse { node, client, .. } => {
            expect_role(Role::Client, &client.0);
            expect_role(Role::Server, &node.0);
        }
        Do::SetDescriptor { operators, .. } => {
            expect_role(Role::Server, operators.as_ref().map_or(&[], |operators| &operators.0));
        }
        Do::PublishStatement { operator, servers, aggregators, .. } => {
            expect_role(Role::Aggregator, aggregators.as_ref().map_or(&[], |aggregators| &aggregators.0));
            expect_role(Role::Server, slice::from_ref(operator));
            expect_role(Role::Server, servers.as_ref().map_or(&[], |servers| &servers.0));
        }
        Do::AllowClients { node, clients, pending, accepted } => {
            expect_role(Role::Client, accepted.as_ref().map_or(&[], |accepted| &accepted.0));
            expect_role(Role::Client, pending.as_ref().map_or(&[], |pending| &pending.0));
            expect_role(Role::Client, clients.as_ref().map_or(&[], |clients| &clients.0));
            if let Some(client) = node.0.iter().find(|node| node.role == Role::Client) {
                reader.error(
                    Kind::UnknownNode,
                    call.span(),
                    "a server or an aggregator",
                    format!("`{client}`"),
                );
            }
        }
        Do::AllowServers { node, servers } => {
            expect_role(Role::Server, &node.0);
            expect_role(Role::Server, &servers.0);
        }
        Do::Suspect { node, by } => expect_role(Role::Server, &[node.clone(), by.clone()]),
        Do::TransferLeadership { to } => expect_role(Role::Server, to.as_slice()),
        Do::Corrupt { node, .. } => expect_role(Role::Client, &node.0),
        Do::DelaySignatures { node, .. } => expect_role(Role::Server, slice::from_ref(node)),
        Do::EndLogs { from, .. } => expect_role(Role::Client, slice::from_ref(from)),
        Do::Publish { node, .. } | Do::Serve { node, .. } => expect_role(Role::Client, &node.0),
        Do::Run { .. }
        | Do::Start { .. }
        | Do::Stop { .. }
        | Do::Crash { .. }
        | Do::Restart { .. }
        | Do::TryStart { .. }
        | Do::Wait { .. }
        | Do::Pause { .. }
        | Do::Suspend { .. }
        | Do::SetEnv { .. }
        | Do::Wipe { .. }
        | Do::ChangeAddress { .. }
        | Do::Partition { .. }
        | Do::Heal { .. }
        | Do::Upgrade { .. }
        | Do::Disk { .. }
        | Do::Damage { .. }
        | Do::Admit { .. }
        | Do::Platform { .. }
        | Do::RaiseBar { .. }
        | Do::Revoke { .. }
        | Do::FetchCollateral { .. }
        | Do::SkipDays { .. }
        | Do::Lie { .. } => {}
    }
    let (Do::Start { node, env, .. } | Do::TryStart { node, env, .. } | Do::SetEnv { node, env }) = act
    else {
        return;
    };
    for node in &node.0 {
        for name in env.0.keys() {
            let variable = Variable::named(name).expect("the env was read with the same table");
            if !variable.roles.contains(&node.role) {
                let expected = format!("variables of the {}", node.role);
                let found = format!("`{name}`, which it does not read");
                reader.error(Kind::UnknownVariable, call.span(), expected, found);
            }
        }
    }
}
