//! Reads and validates the deployments: `[topology]` and `[[instance]]`.

use zipnet_core::wire::SERVERS_MAX;
use zipnet_facts::VARIABLES;

use super::tables::each;
use crate::body::{Argument as _, Body};
use crate::diagnostic::Kind;
use crate::env::{Env, Setting, is_set_by_engine};
use crate::node::{NodeRef, Nodes, Role, Which};
use crate::reader::{NODES_MAX, Sizes};
use crate::scenario::{Deployment, Gated, Image, Params};
use crate::value::Int;

/// Reads an instance name, which must be able to prefix `-server-1` without being mistaken for a role.
fn instance_name(body: &mut Body<'_, '_, '_>, others: &[Deployment]) -> Option<String> {
    let expected = "`name`: lower-case letters and digits, not the name of a role";
    let value = body.required("name", expected)?;
    let name = String::read(body.reader, value)?;
    let plain = !name.is_empty()
        && name.len() <= 16
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
        && Role::ALL.into_iter().all(|role| !name.starts_with(role.name()));
    if !plain {
        body.reader.error(Kind::UnknownWord, value.span(), expected, format!("`{}`", name.escape_debug()));
        return None;
    }
    if others.iter().any(|other| other.name == name) {
        body.reader.error(Kind::DuplicateId, value.span(), "a unique name", format!("`{name}` again"));
        return None;
    }
    Some(name)
}

pub(super) fn deployments(body: &mut Body<'_, '_, '_>) -> Option<Vec<Deployment>> {
    body.reader.sizes.insert(String::new(), Sizes::new(None, None, None));
    let value = body.required("topology", "`[topology]` with `servers`, `aggregators` and `clients`")?;
    let mut table = Body::of(body.reader, value, "a table `[topology]`")?;
    let main = deployment(&mut table, String::new());
    table.finish();
    let mut all: Vec<Deployment> = main.into_iter().collect();
    let mut good = !all.is_empty();
    let others = each(body, "instance", |body, _| {
        let name = instance_name(body, &all);
        let instance = deployment(body, name.clone().unwrap_or_else(|| "?".to_owned()));
        let instance = instance.filter(|_| name.is_some());
        all.extend(instance.clone());
        instance
    });
    good &= others.is_some();
    good.then_some(all)
}

fn deployment(body: &mut Body<'_, '_, '_>, name: String) -> Option<Deployment> {
    let mut count = |key: &'static str, least: u64, why: &str| {
        let read = body.take::<Int<0, { NODES_MAX as u64 }>>(key, None)?;
        if read.get() < least {
            let span = body.value_span(key);
            let expected = format!("at least {least}: {why}");
            body.reader.error(Kind::ImpossibleTopology, span, expected, format!("`{key} = {}`", read.get()));
            return None;
        }
        u32::try_from(read.get()).ok()
    };
    let servers = count("servers", 1, "without a server there is no committee");
    let aggregators = count("aggregators", 1, "without an aggregator no round gets its aggregate");
    let clients = count("clients", 1, "without a client there is nothing to broadcast");
    if let Some(servers) = servers.filter(|servers| *servers as usize > SERVERS_MAX) {
        let (span, expected) =
            (body.value_span("servers"), format!("at most {SERVERS_MAX}: no roster is longer"));
        body.reader.error(Kind::ImpossibleTopology, span, expected, format!("`servers = {servers}`"));
    }
    body.reader.sizes.insert(name.clone(), Sizes::new(servers, aggregators, clients));
    let down = body.take::<Option<Nodes>>("down", None);
    let mut of_role = |key: &'static str, role: Role| {
        let nodes = body.take::<Option<Nodes>>(key, None)?.map(|nodes| nodes.0).unwrap_or_default();
        if let Some(other) = nodes.iter().find(|node| node.role != role) {
            let span = body.value_span(key);
            body.reader.error(Kind::UnknownNode, span, format!("{role}s"), format!("`{other}`"));
        }
        Some(nodes)
    };
    let [readers, resuming, archives] =
        ["readers", "resuming", "archives"].map(|key| of_role(key, Role::Client));
    let relays = of_role("relays", Role::Aggregator);
    let gated = gated(body, &name);
    let first = body.take::<Int<1, 64>>("first_voters", Some("3"));
    if let (Some(first), Some(servers)) = (first, servers)
        && first.get() > u64::from(servers)
    {
        let span = body.key_span("servers");
        let expected = format!(
            "at least {} servers: a log's first round waits for that many voters (`first_voters` asks for fewer)",
            first.get()
        );
        let found = format!("`servers = {servers}`, which can never form a majority");
        body.reader.error(Kind::ImpossibleTopology, span, expected, found);
    }
    let params = Params::read(body);
    let mut env = |key: &'static str, roles: &[Role]| {
        body.reader.env_of = roles.to_vec();
        let env = body.take::<Env>(key, None);
        body.reader.env_of = Role::ALL.to_vec();
        env
    };
    let common = env("env", &Role::ALL);
    let server_env = env("server_env", &[Role::Server]);
    let aggregator_env = env("aggregator_env", &[Role::Aggregator]);
    let client_env = env("client_env", &[Role::Client]);
    let deployment = Deployment {
        down: down?.map(|nodes| nodes.0).unwrap_or_default(),
        readers: readers?,
        resuming: resuming?,
        archives: archives?,
        relays: relays?,
        gated: gated?,
        name,
        servers: servers?,
        aggregators: aggregators?,
        clients: clients?,
        first_voters: u32::try_from(first?.get()).ok()?,
        params: params?,
        env: common?,
        server_env: server_env?,
        aggregator_env: aggregator_env?,
        client_env: client_env?,
    };
    if (1..=deployment.aggregators).all(|number| deployment.is_relay(Role::Aggregator, number)) {
        let span = body.value_span("relays");
        body.reader.error(Kind::ImpossibleTopology, span, "an aggregator that is not a relay", "only relays");
    }
    floors(body, &deployment);
    Some(deployment)
}

fn gated(body: &mut Body<'_, '_, '_>, name: &str) -> Option<Option<Gated>> {
    let image = body.take::<Option<Image>>("image", None);
    body.value("guests");
    let measured = variable_names(body, "measured");
    let Some(image) = image? else {
        if let Some(measured) = body.value("measured") {
            let expected = "`image` together with `measured`: the image that measures these variables";
            body.reader.error(Kind::Missing, measured.span(), expected, "nothing");
            return None;
        }
        if let Some(guests) = body.value("guests") {
            let expected = "`image` together with `guests`: the image that they boot";
            body.reader.error(Kind::Missing, guests.span(), expected, "nothing");
            return None;
        }
        return Some(None);
    };
    let guests = match body.value("guests") {
        Some(guests) => Nodes::read(body.reader, guests)?.0,
        None => {
            let instance = Some(name.to_owned()).filter(|name| !name.is_empty());
            vec![NodeRef { instance, ..NodeRef::new(Role::Server, Which::All) }]
        }
    };
    Some(Some(Gated { image, guests, measured: measured? }))
}

/// The variables that a key lists.
pub(super) fn variable_names(body: &mut Body<'_, '_, '_>, key: &'static str) -> Option<Vec<&'static str>> {
    let Some(value) = body.value(key) else { return Some(Vec::new()) };
    let known = || VARIABLES.iter().filter(|variable| !is_set_by_engine(variable)).map(|it| it.name);
    let mut names = Vec::new();
    for written in Vec::<String>::read(body.reader, value)? {
        let name = known().find(|name| *name == written);
        if name.is_none() {
            let what = "a variable that a scenario can set";
            body.reader.unknown(Kind::UnknownVariable, value.span(), what, &written, known());
        }
        names.push(name);
    }
    names.into_iter().collect()
}

/// Reports floors that the topology can never reach.
fn floors(body: &mut Body<'_, '_, '_>, deployment: &Deployment) {
    let floors = [
        ("ZIPNET_MIN_PARTICIPANTS", deployment.clients, "clients"),
        ("ZIPNET_MIN_SERVERS", deployment.servers, "servers"),
    ];
    for (name, count, what) in floors {
        for (key, env) in [
            ("env", &deployment.env),
            ("server_env", &deployment.server_env),
            ("client_env", &deployment.client_env),
        ] {
            let texts = env.0.get(name).map(Setting::texts).unwrap_or_default();
            let greatest = texts.iter().filter_map(|text| text.parse::<u64>().ok()).max();
            if let Some(greatest) = greatest.filter(|greatest| *greatest > u64::from(count)) {
                let span = body.key_span(key);
                let expected = format!("{name} of at most {count}: the topology has {count} {what}");
                let found = format!("{greatest}, with which no round can ever run");
                body.reader.error(Kind::ImpossibleTopology, span, expected, found);
            }
        }
    }
}
