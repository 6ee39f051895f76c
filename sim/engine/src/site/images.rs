//! What TDX images contain: a binary and measured settings. The host of a guest can change neither without a new image.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_facts::variable;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Deployment, Image, Params};
use zipnet_scenarios_format::words::{Apply, Layout, Platform};

/// The variables of `tdx/image/*.env` that a scenario can set. The engine sets the others and the release key itself.
const MEASURED: [&str; 2] = [variable::MIN_PARTICIPANTS, variable::RUST_LOG];

/// How a binary differs from the one that its node's deployment starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// Its wire version, if that differs.
    pub wire_version: Option<u64>,
    /// Its machine version, if that differs.
    pub machine_version: Option<u64>,
    pub(crate) layout: Option<Layout>,
    pub(crate) num_slots: Option<u64>,
    pub(crate) slot_bytes: Option<u64>,
    pub(crate) tag_len: Option<u64>,
    pub(crate) row_bytes: Option<u64>,
    pub(crate) max_message_bytes: Option<u64>,
    /// How it applies commands.
    pub apply: Apply,
    /// It is a binary that a deployment starts with, and so not a patch release.
    pub is_original: bool,
}

impl Upgrade {
    /// What a run lists as not controlled if an `upgrade` has installed no other code.
    pub const IMITATED: &str = "another release (the upgrade was only imitated)";

    /// Another binary with the same versions and parameters.
    pub(crate) const PATCH: Self = Self {
        wire_version: None,
        machine_version: None,
        layout: None,
        num_slots: None,
        slot_bytes: None,
        tag_len: None,
        row_bytes: None,
        max_message_bytes: None,
        apply: Apply::Same,
        is_original: false,
    };

    /// The same with the omitted round parameters filled in, so that it means one binary in every deployment.
    fn with(self, params: Params) -> Self {
        let params = self.params(params);
        let (row_bytes, max_message_bytes) = params.code();
        Self {
            layout: Some(params.layout),
            num_slots: Some(params.num_slots),
            slot_bytes: Some(params.slot_bytes),
            tag_len: Some(params.tag_len),
            row_bytes: Some(row_bytes),
            max_message_bytes: Some(max_message_bytes),
            ..self
        }
    }

    /// The round parameters of a node whose deployment has `params`, after this upgrade.
    pub fn params(&self, params: Params) -> Params {
        Params {
            num_slots: self.num_slots.unwrap_or(params.num_slots),
            slot_bytes: self.slot_bytes.unwrap_or(params.slot_bytes),
            tag_len: self.tag_len.unwrap_or(params.tag_len),
            layout: self.layout.unwrap_or(params.layout),
            row_bytes: self.row_bytes.or(params.row_bytes),
            max_message_bytes: self.max_message_bytes.or(params.max_message_bytes),
        }
    }

    /// Whether `binary` has every value that this upgrade states. An omitted version is the current one.
    fn describes(&self, binary: &Self) -> bool {
        let fits = |stated: Option<u64>, actual: Option<u64>| stated.is_none() || stated == actual;
        fits(self.wire_version, binary.wire_version.or(Some(zipnet_core::wire::WIRE_VERSION.into())))
            && fits(
                self.machine_version,
                binary.machine_version.or(Some(zipnet_core::committee::MACHINE_VERSION.into())),
            )
            && (self.layout.is_none() || self.layout == binary.layout)
            && fits(self.tag_len, binary.tag_len)
            && fits(self.num_slots, binary.num_slots)
            && fits(self.slot_bytes, binary.slot_bytes)
            && fits(self.row_bytes, binary.row_bytes)
            && fits(self.max_message_bytes, binary.max_message_bytes)
            && (self.apply == Apply::Same || self.apply == binary.apply)
    }
}

/// All images of a run, and the guests that boot them. Guests are identified by their node's index.
#[derive(Debug, Default)]
pub struct Images {
    built: Vec<Built>,
    guests: LiteMap<usize, Guest>,
    /// The hosts' settings that had no effect: the variable, the image that measures it, and the node.
    ignored: BTreeSet<(&'static str, String, usize)>,
}

/// An image.
#[derive(Debug)]
struct Built {
    name: Image,
    /// The deployment that starts with it, if any.
    home: Option<usize>,
    binary: Upgrade,
    /// By role, since the first boot. A variable without a value is measured as unset.
    settings: LiteMap<Role, BTreeMap<&'static str, Option<String>>>,
}

#[derive(Debug)]
struct Guest {
    home: usize,
    role: Role,
    params: Params,
    /// What its deployment measures besides [`MEASURED`].
    measured: Vec<&'static str>,
    /// The index of the image that it boots next.
    next: usize,
    /// The index of the image that its latest process ran in.
    booted: Option<usize>,
    /// Its next process runs outside of any guest.
    is_outside: bool,
}

impl Images {
    /// Adds a node that boots the first image of its deployment, which has the index `home`.
    pub(crate) fn add_guest(&mut self, node: usize, role: Role, home: usize, deployment: &Deployment) {
        let Some(gated) = &deployment.gated else { return };
        let params = deployment.params;
        let next = self.built.iter().position(|built| built.home == Some(home)).unwrap_or_else(|| {
            let binary = Upgrade { is_original: true, ..Upgrade::PATCH }.with(params);
            self.build(gated.image.clone(), Some(home), binary)
        });
        let measured = gated.measured.clone();
        self.guests
            .insert(node, Guest { home, role, params, measured, next, booted: None, is_outside: false });
    }

    fn build(&mut self, name: Image, home: Option<usize>, binary: Upgrade) -> usize {
        self.built.push(Built { name, home, binary, settings: LiteMap::new() });
        self.built.len() - 1
    }

    /// Selects the image that a guest boots next, and returns it with its binary. `None` if the node is not a guest.
    ///
    /// A new binary has a new MR_TD. So without a name, or with the name of an image that contains another binary, the
    /// result is an image like `v1+2`, which no manifest can list.
    pub(crate) fn install(
        &mut self,
        node: usize,
        name: Option<&Image>,
        upgrade: Upgrade,
    ) -> Option<(Image, Upgrade)> {
        let guest = self.guests.get(&node)?;
        let binary = upgrade.with(guest.params);
        // Two deployments may start with images of the same name.
        let named = self.built.iter().enumerate().filter(|(_, built)| Some(&built.name) == name);
        let known = named.min_by_key(|(_, built)| built.home != Some(guest.home));
        let next = match (name, known) {
            (Some(name), None) => self.build(name.clone(), None, binary),
            (_, Some((index, built))) if upgrade.describes(&built.binary) => index,
            _ => {
                let Image(base) = name.unwrap_or(&self.built.get(guest.next)?.name);
                let base = base.split('+').next().unwrap_or_default();
                self.build(Image(format!("{base}+{}", self.built.len())), None, binary)
            }
        };
        self.guests.get_mut(&node)?.next = next;
        self.built.get(next).map(|built| (built.name.clone(), built.binary))
    }

    /// Records the platform of a node's next process.
    pub(crate) fn set_platform(&mut self, node: usize, platform: Platform) {
        if let Some(guest) = self.guests.get_mut(&node) {
            guest.is_outside = matches!(platform, Platform::Absent | Platform::Stolen);
        }
    }

    /// Replaces the host's settings in the environment of a new process with those that are measured. The first guest
    /// of a role to boot an image determines their values.
    pub fn boot(&mut self, node: usize, env: &mut BTreeMap<String, String>) {
        let Some(guest) = self.guests.get_mut(&node) else { return };
        guest.booted = (!guest.is_outside).then_some(guest.next);
        let Some(built) = guest.booted.and_then(|index| self.built.get_mut(index)) else { return };
        let settings = built.settings.entry(guest.role).or_insert_with(|| {
            let value = |name: &str| env.get(name).filter(|value| !value.is_empty()).cloned();
            MEASURED.iter().chain(&guest.measured).map(|name| (*name, value(name))).collect()
        });
        for (name, measured) in &*settings {
            let given = env.remove(*name).filter(|value| !value.is_empty());
            if given != *measured {
                self.ignored.insert((*name, built.name.0.clone(), node));
            }
            env.extend(measured.clone().map(|value| ((*name).to_owned(), value)));
        }
    }

    pub(crate) fn is_guest(&self, node: usize) -> bool {
        self.guests.contains_key(&node)
    }

    /// Whether the latest process of a node was started in a guest.
    pub(crate) fn has_booted(&self, node: usize) -> bool {
        self.guests.get(&node).is_some_and(|guest| guest.booted.is_some())
    }

    /// Why the control channel of a guest refuses a request to this admin route, if it does.
    pub(crate) fn refusal(&self, node: usize, path: &str) -> Option<String> {
        let name = zipnet_facts::guest::overridden_setting(path)?;
        let guest = self.guests.get(&node)?;
        let built = self.built.get(guest.booted?)?;
        let is_measured = built.settings.get(&guest.role)?.contains_key(name);
        is_measured.then(|| format!("{name} is measured with image {}", built.name.0))
    }

    /// The hosts' settings that had no effect so far, as the variable and the image, and the node.
    pub(crate) fn ignored(&self) -> impl Iterator<Item = ((&str, &str), usize)> {
        self.ignored.iter().map(|(name, image, node)| ((*name, image.as_str()), *node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOOR: &str = variable::MIN_PARTICIPANTS;

    /// A scenario with this line in its topology, or the errors in it.
    fn read(line: &str) -> Result<Deployment, String> {
        let text = format!(
            "schema = 1\ntitle = \"Guests\"\nprose = \"Guests.\"\n\
             [[step]]\nid = \"wait\"\nsay = \"Wait.\"\ndo.wait = {{ for = \"1s\" }}\n\
             [topology]\nservers = 3\naggregators = 1\nclients = 3\nimage = \"v1\"\n{line}\n"
        );
        let scenario =
            zipnet_scenarios_format::read("guests", &text).map_err(|wrong| wrong[0].to_string())?;
        Ok(scenario.main().clone())
    }

    /// Nodes 0 and 1 are servers in guests.
    fn images(line: &str) -> Images {
        let (mut images, deployment) = (Images::default(), read(line).unwrap());
        (0..2).for_each(|node| images.add_guest(node, Role::Server, 0, &deployment));
        images
    }

    /// The value that a process gets when its host sets this one.
    fn boot(images: &mut Images, node: usize, name: &str, value: &str) -> Option<String> {
        let mut env = BTreeMap::from([(name.to_owned(), value.to_owned())]);
        images.boot(node, &mut env);
        env.remove(name)
    }

    fn image(name: &str) -> Image {
        Image(name.to_owned())
    }

    #[test]
    fn the_measured_variables_are_those_of_the_real_images() {
        let files = [
            include_str!("../../../../tdx/image/server.env"),
            include_str!("../../../../tdx/image/client.env"),
        ];
        for file in files {
            let lines = file.lines().filter(|line| !line.starts_with('#'));
            let mut names: BTreeSet<_> = lines.filter_map(|line| Some(line.split_once('=')?.0)).collect();
            names.retain(|name| {
                !read(&format!("env.{name} = \"\"")).is_err_and(|error| error.contains("by the engine"))
            });
            assert_eq!(names, MEASURED.into());
        }
    }

    #[test]
    fn a_measured_setting_changes_only_with_the_image() {
        let mut images = images("");
        assert_eq!(boot(&mut images, 0, FLOOR, "2").as_deref(), Some("2"));
        assert_eq!(images.ignored().count(), 0);
        for value in ["1", ""] {
            assert_eq!(boot(&mut images, 1, FLOOR, value).as_deref(), Some("2"));
        }
        assert_eq!(Vec::from_iter(images.ignored()), [((FLOOR, "v1"), 1)]);
        assert_eq!(boot(&mut images, 1, variable::RUST_LOG, "trace"), None);
        assert_eq!(boot(&mut images, 1, variable::MIN_SERVERS, "3").as_deref(), Some("3"));
        assert_eq!(boot(&mut images, 2, FLOOR, "1").as_deref(), Some("1"), "not a guest");

        images.install(1, Some(&image("v2")), Upgrade::PATCH);
        assert_eq!(boot(&mut images, 1, FLOOR, "3").as_deref(), Some("3"));
        images.install(1, Some(&image("v1")), Upgrade::PATCH);
        assert_eq!(boot(&mut images, 1, FLOOR, "3").as_deref(), Some("2"));

        images.set_platform(1, Platform::Absent);
        assert!(images.has_booted(1));
        assert_eq!(boot(&mut images, 1, FLOOR, "1").as_deref(), Some("1"));
        assert!(!images.has_booted(1));
    }

    #[test]
    fn an_image_contains_one_binary() {
        let mut images = images("");
        let slots = |count| Upgrade { num_slots: Some(count), ..Upgrade::PATCH };
        let mut install = |node, name: Option<&str>, upgrade| {
            let (Image(name), binary) = images.install(node, name.map(image).as_ref(), upgrade)?;
            Some(format!("{name} {}", binary.num_slots?))
        };
        assert_eq!(install(0, Some("v2"), slots(32)).as_deref(), Some("v2 32"));
        assert_eq!(install(1, Some("v2"), Upgrade::PATCH).as_deref(), Some("v2 32"));
        assert_eq!(install(1, Some("v1"), slots(64)).as_deref(), Some("v1 64"));
        assert_eq!(install(1, Some("v1"), slots(32)).as_deref(), Some("v1+2 32"));
        assert_eq!(install(1, None, Upgrade::PATCH).as_deref(), Some("v1+3 64"));
        assert_eq!(install(2, None, Upgrade::PATCH), None);
    }

    #[test]
    fn approve_is_refused_only_if_the_aggregator_is_measured() {
        let refusal = |line: &str, path: &str| {
            let mut images = images(line);
            boot(&mut images, 0, variable::AGGREGATOR, "0a1b");
            images.refusal(0, path)
        };
        let measured = "measured = [\"ZIPNET_AGGREGATOR\"]";
        let why = "ZIPNET_AGGREGATOR is measured with image v1";
        assert_eq!(refusal(measured, "/approve/2c3d").as_deref(), Some(why));
        assert_eq!(refusal(measured, "/refuse/2c3d"), None);
        assert_eq!(refusal("", "/approve/2c3d"), None);
    }
}
