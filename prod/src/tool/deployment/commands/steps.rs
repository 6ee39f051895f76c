//! Puts the planner's steps into words and commands.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{BOOTSTRAP, COMMITTEE_SECRET_FILE};
use zipnet_transport::http::redacted;

use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::node_folder::{NodeFolder, REQUEST};
use crate::tool::deployment::files::own_key::OWN_KEY;
use crate::tool::deployment::rules::description::file::NAME as DESCRIPTION;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::agreement::{self, Change};
use crate::tool::deployment::rules::plan::{Effect, Step};
use crate::tool::deployment::rules::words::names;
use crate::tool::descriptor::FILE as DESCRIPTOR;
use crate::tool::descriptor::show::announcement;
use crate::tool::shell::word;

/// A sentence, and the lines of its commands.
type Words = (String, String);

fn plain(text: impl Into<String>) -> Vec<Words> {
    vec![(text.into(), String::new())]
}

impl Deployment {
    /// Adds the steps to the report.
    pub(crate) fn describe(&mut self, steps: &[Step]) {
        let first_update = steps.iter().find(|step| matches!(step, Step::Update { .. }));
        for step in steps {
            for (text, commands) in
                self.words(step, first_update == Some(step), steps.contains(&Step::StopAll))
            {
                self.report.step(&text, &[&commands]);
            }
        }
    }

    /// A member gets only the steps that concern its own client.
    pub(crate) fn keep_own_steps(&self, steps: &mut Vec<Step>) {
        if self.is_member() {
            steps.retain_mut(|step| match step {
                Step::Start(_, peers) | Step::Stop(_, peers) => {
                    peers.retain(|peer| self.folder(*peer).is_some());
                    !peers.is_empty()
                }
                _ => matches!(step, Step::StopAll | Step::StartAll | Step::Update { kind: Kind::Client, .. }),
            });
        }
    }

    /// The steps for a folder that has got its first description.
    pub(crate) fn describe_start(&mut self, is_installed: bool) {
        let mut all = Vec::new();
        for folder in self.folders.iter().filter(|it| it.next.descriptor.is_some()) {
            let starts_log = folder.next.settings.disabled(BOOTSTRAP).is_some();
            if let Some(secret) = folder.file(COMMITTEE_SECRET_FILE).filter(|_| starts_log) {
                all.extend(plain(format!(
                    "Give {} to the other servers' operators, over a secure channel.",
                    secret.display()
                )));
                let text = format!(
                    "Give {DESCRIPTION} to all operators and members, and the fingerprint to the operators over \
                     another channel. Each member takes it from an operator whom the member trusts. They all run:"
                );
                all.push((
                    text,
                    format!("zipnet deployment apply FOLDER {DESCRIPTION} --fingerprint DIGITS"),
                ));
            }
            all.extend(self.start(folder).into_iter().filter(|_| !is_installed));
            if starts_log {
                all.extend(plain(format!(
                    "After the first round, uncomment {BOOTSTRAP} in {}/node.env, and install it again.",
                    folder.name
                )));
            }
        }
        if self.folders.iter().any(|folder| folder.kind == Kind::Server) {
            all.extend(plain(
                "Once you have compared the values above, tell the members who trust you the fingerprint and the settings, \
                 over another channel.",
            ));
        }
        all.iter().for_each(|(text, commands)| self.report.step(text, &[commands]));
    }

    fn words(&self, step: &Step, is_first_update: bool, is_stopped: bool) -> Vec<Words> {
        match step {
            Step::Share => self.share(),
            Step::StopAll => {
                plain("Announce a maintenance window, and stop every node. The servers will start a new log.")
            }
            Step::StartAll => {
                plain("Start the servers, then the aggregators and relays, then the clients and archives.")
            }
            Step::Update { kind, effect } => {
                let how = match (is_first_update, self.is_independent()) {
                    (false, _) => " too.",
                    (true, true) => {
                        ": apply the description on the node's machine, with --install if it is a service."
                    }
                    (true, false) => {
                        ": copy the folder to its machine, and run ./install in it. A node that runs from its folder here \
                         has the files already."
                    }
                };
                let then = if is_stopped { String::new() } else { self.after_update(*kind, *effect) };
                let needs_consent = *kind == Kind::Client
                    && self.is_independent()
                    && !self.is_member()
                    && agreement::changes(&self.applied, &self.next).iter().any(Change::concerns_clients);
                let consent = if needs_consent {
                    " Members first confirm the settings and the fingerprint with an operator whom they trust."
                } else {
                    ""
                };
                plain(format!("Update {}{how}{consent} {then}", self.running(*kind)).trim_end())
            }
            Step::Start(kind, peers) => match peers[..] {
                [peer] if let Some(folder) = self.folder(peer) => self.start(folder),
                _ => {
                    let secret = if *kind == Kind::Server {
                        " copies the committee secret into its folder,"
                    } else {
                        ""
                    };
                    let others = if *kind == Kind::Client {
                        "A running `zipnet join` takes part by itself. For any other"
                    } else {
                        "For a"
                    };
                    let text = format!(
                        "Start {}. {others} node from a request, its owner{secret} gets {DESCRIPTION}, takes the \
                         fingerprint from a trusted operator, and runs:",
                        self.names(peers)
                    );
                    let apply =
                        format!("zipnet deployment apply FOLDER {DESCRIPTION} --fingerprint DIGITS --start");
                    self.pass_on_key(peers).into_iter().chain([(text, apply)]).collect()
                }
            },
            Step::Stop(kind, peers) => {
                let then = if *kind == Kind::Relay {
                    " Its clients move to another relay or to the aggregator."
                } else {
                    ""
                };
                plain(format!(
                    "Stop {} with `zipnet stop` or systemctl, wipe its state, and destroy its secret.{then}",
                    self.names(peers)
                ))
            }
            Step::StartArchive(url) => {
                match self.folders.iter().find(|it| it.is_new && it.url() == Some(url)) {
                    Some(folder) => self.start(folder),
                    None => plain(format!("Wait until {} is served.", redacted(url))),
                }
            }
            Step::StopArchive(url) => plain(format!(
                "Stop the archive at {}. Keep any records that no other archive has.",
                redacted(url)
            )),
            Step::SignHistory => {
                let text = "Once the server takes part in rounds, its operator signs its history, or readers get the rounds \
                            before it as provisional. ARCHIVE is an archive's folder, and KEY is the key that signed the \
                            statement. Copy ARCHIVE/history to any other archive. If the list has earlier logs, readers also \
                            need their ends, which every operator signs with zipnet descriptor sign --ended-log:";
                let commands = format!(
                    "zipnet archive ARCHIVE --list > rounds.txt\n\
                     zipnet descriptor history --key KEY --to ARCHIVE \\\n  --previous {DESCRIPTOR} --until rounds.txt"
                );
                vec![(text.to_owned(), commands)]
            }
            Step::Publish(operator) => {
                let text = format!("Record that in {DESCRIPTION}, and pass it on again:");
                let record = self.has_other_folders().then(|| (text, "zipnet deployment apply .".to_owned()));
                [self.publish(*operator)].into_iter().chain(record).collect()
            }
            Step::Retire(server) => vec![self.retire(*server)],
            Step::Approve(successor) => {
                let text = "If `zipnet status` on a server shows that the removed aggregator is in use, run this on every server:";
                vec![(text.to_owned(), format!("zipnet approve \\\n  {successor}"))]
            }
            Step::Remove(peer) => {
                let name = self.name(*peer);
                let text = format!(
                    "Remove {name} once its successor takes part, and follow the steps that this prints:"
                );
                vec![(text, format!("zipnet deployment remove . {}", word(Path::new(&name))))]
            }
            Step::Announce => {
                let text = format!(
                    "Give users the new {DESCRIPTOR}. Each takes these values from a trusted operator, over another channel:"
                );
                vec![(text, announcement(&self.next.descriptor).replace(": ", ":\n  "))]
            }
        }
    }

    fn names(&self, peers: &[PeerId]) -> String {
        let folders = BTreeMap::from_iter(self.folders.iter().filter_map(|it| Some((it.peer?, &it.name))));
        let name = |peer: &PeerId| match (
            self.next.node(*peer).or_else(|| self.applied.node(*peer)),
            folders.get(peer),
        ) {
            (Some(node), _) => node.name.clone(),
            (None, folder) => {
                folder.map_or_else(|| format!("client {}", peer.short()), |name| (*name).clone())
            }
        };
        names(&Vec::from_iter(peers.iter().map(name)))
    }

    /// The nodes of a kind that run before and after the change.
    fn running(&self, kind: Kind) -> String {
        let peers = Vec::from_iter(
            self.next.of_kind(kind).map(|it| it.peer).filter(|it| self.applied.node(*it).is_some()),
        );
        if peers.is_empty() { format!("the {}s", kind.name()) } else { self.names(&peers) }
    }

    fn share(&self) -> Vec<Words> {
        if !self.has_other_folders() {
            return Vec::new();
        }
        let changes = agreement::changes(&self.applied, &self.next);
        let has_new_descriptor = changes.contains(&Change::Fingerprint);
        let consent = if changes.iter().any(|change| *change != Change::Fingerprint) {
            " Tell them what you have changed, because they must confirm it with --force."
        } else {
            ""
        };
        let text = format!(
            "Give {DESCRIPTION} to the other operators.{consent} Each runs this when the steps reach its nodes:"
        );
        let mut commands = format!("zipnet deployment apply FOLDER {DESCRIPTION}");
        if has_new_descriptor {
            commands = format!("{commands} --fingerprint \\\n  {}", self.next.descriptor.fingerprint());
        }
        if self.is_independent() {
            commands += if has_new_descriptor { " \\\n  --install" } else { " --install" };
        } else {
            let copy = if has_new_descriptor { &format!(", after copying {DESCRIPTOR}") } else { "" };
            let earlier = self.report.equivalent.as_deref().or(has_new_descriptor.then_some("set FOLDER"));
            commands.extend(
                earlier.map(|it| format!("\n# or, with release 0.1.1{copy}:\nzipnet deployment {it}")),
            );
        }
        vec![(text, commands)]
    }

    fn after_update(&self, kind: Kind, effect: Effect) -> String {
        let text = match (effect, kind) {
            (Effect::None | Effect::Reload, _) => "No restart is needed.",
            (_, Kind::Server) => {
                "Then restart one server at a time, each after `zipnet wait rounds` has succeeded on the one before."
            }
            (_, Kind::Aggregator) => "Then restart the standbys, and the aggregator last.",
            (_, Kind::Relay | Kind::Client | Kind::Archive) => "Each needs a restart.",
        };
        // The highest floor applies, so rounds that it has stalled cannot resume before the last restart.
        let lowers_floor =
            (effect, kind) == (Effect::Restart, Kind::Server) && self.next.floor() < self.applied.floor();
        let stalled = if lowers_floor {
            " If the old floor has stalled the rounds, use `zipnet wait leader` instead."
        } else {
            ""
        };
        format!("{text}{stalled}")
    }

    fn start(&self, folder: &NodeFolder) -> Vec<Words> {
        let missing = folder.file(COMMITTEE_SECRET_FILE).filter(|path| !self.files.exists(path));
        let mut words = missing.map_or_else(Vec::new, |it| {
            plain(format!("Copy the committee secret of another server to {}.", it.display()))
        });
        let (by_hand, then) = match folder.kind {
            Kind::Archive => (
                "zipnet archive public --descriptor descriptor.json".to_owned(),
                "Serve its folder `public` at its URL.",
            ),
            kind => (
                format!("zipnet-{} --config node.env", kind.unit()),
                "Unless it runs here, delete its secrets here.",
            ),
        };
        let text = if self.files.exists(folder.path(REQUEST)) {
            let name = if self.folders.len() > 1 {
                " Give install a NAME, because it shares this machine."
            } else {
                ""
            };
            format!("Start the node from the folder {}.{name}", folder.name)
        } else {
            format!("Copy {} to its machine, and start it from there. {then}", folder.name)
        };
        words.push((
            text,
            format!("{:<52} # as a service, or\n{by_hand:<52} # by hand", "sudo ./install --start"),
        ));
        words
    }

    /// The request of a further server is not signed, so its folder on another machine does not know the operator's key.
    fn pass_on_key(&self, servers: &[PeerId]) -> Option<Words> {
        let mut signed = self.signed.values();
        let statement = signed
            .find(|statement| servers.iter().all(|server| statement.declares.servers.contains(server)))?;
        let text = format!(
            "On the machine of {}, record your public key, so that it is verified there too:",
            self.names(servers)
        );
        Some((text, format!("echo {} \\\n  > FOLDER/{OWN_KEY}", statement.operator)))
    }

    fn publish(&self, operator: PeerId) -> Words {
        let [published, earlier, planned] =
            [&self.next.descriptor.operators, &self.applied.planned, &self.next.planned]
                .map(|it| it.servers_of(&operator));
        let text = if !planned.is_subset(&published) {
            "Publish the statement. The command waits until the server takes part in rounds, and clients then pin it:"
        } else if planned != published {
            "Publish the statement, so that clients stop waiting for the server:"
        } else if planned != earlier {
            "Publish the statement, so that no copy of the cancelled one can take effect:"
        } else {
            "Publish the statement, which changes no pins:"
        };
        let path = word(self.statement_file(operator).expect("every planned statement is stored"));
        (
            text.to_owned(),
            format!("zipnet descriptor publish {path} \\\n  --descriptor {DESCRIPTOR} --refresh"),
        )
    }

    fn retire(&self, server: PeerId) -> Words {
        let (name, folder) = (self.name(server), self.folder(server));
        if folder.is_none() && self.signed.is_empty() {
            return (format!("Wait until the operator of {name} has retired it."), String::new());
        }
        let (state, disable, service) =
            match folder.map(|it| it.path("state")).filter(|it| self.files.exists(it)) {
                Some(state) => (word(&state), "", ""),
                None => (
                    "/var/lib/zipnet/NAME".to_owned(),
                    "systemctl disable --now zipnet-server@NAME\n",
                    " NAME is the name that it was installed under.",
                ),
            };
        let text = format!(
            "Retire {name} on its machine, if it was ever started. If it is dead, run `zipnet retire --dead {}` on the other \
             servers instead. Then destroy its secrets, and delete its folder.{service}",
            server.short()
        );
        (
            text,
            format!(
                "zipnet leave --wait --state-dir {state}\n{disable}zipnet wipe --yes --state-dir {state}"
            ),
        )
    }
}
