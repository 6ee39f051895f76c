//! Puts the planner's steps into words and commands.

mod own;

use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_facts::url::redacted;
use zipnet_facts::variable::{COMMITTEE_SECRET_FILE, FOUNDER};

use self::own::Own;
use super::install::has_service;
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::files::node_folder::{MEMBER_NAMES, REQUEST};
use crate::deployment::files::statements::signed_here;
use crate::deployment::rules::description::file::NAME as DESCRIPTION;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::agreement::{self, Change};
use crate::deployment::rules::plan::operators::turnover;
use crate::deployment::rules::plan::pauses::raises_period;
use crate::deployment::rules::plan::{Effect, Step, review};
use crate::descriptor::FILE as DESCRIPTOR;
use crate::shell::word;
use crate::words::DISCARDS;

/// A sentence, and the lines of its commands.
type Words = (String, String);

fn plain(text: impl Into<String>) -> Vec<Words> {
    vec![(text.into(), String::new())]
}

impl Deployment {
    /// Adds the steps to the report. This command installs the nodes of the kinds in `installed`.
    pub(crate) fn describe(&mut self, steps: &[Step], installed: &[Kind]) {
        self.all_words(steps, installed)
            .iter()
            .for_each(|(text, commands)| self.report.step(text, &[commands]));
    }

    /// Whether this folder has a part in these steps, once its nodes are installed.
    pub(super) fn has_part_in(&self, steps: &[Step]) -> bool {
        let steps = Vec::from_iter(steps.iter().filter(|step| !matches!(step, Step::Count(_))).cloned());
        !self.all_words(&steps, &Kind::ALL).is_empty()
    }

    fn all_words(&self, steps: &[Step], installed: &[Kind]) -> Vec<Words> {
        let mut all = if self.is_independent() {
            Own { deployment: self, steps, installed }.words()
        } else {
            let first_update = steps.iter().find(|step| matches!(step, Step::Update { .. }));
            steps
                .iter()
                .flat_map(|step| self.words(step, first_update == Some(step), steps.contains(&Step::StopAll)))
                .collect()
        };
        all.dedup();
        all
    }

    /// The steps for a folder that has got its first description.
    pub(crate) fn describe_start(&mut self, is_installed: bool) {
        let mut all = Vec::new();
        for folder in self.folders.iter().filter(|it| it.next.descriptor.is_some()) {
            let starts_log = folder.next.settings.get(FOUNDER).is_some();
            if let Some(secret) = folder.file(COMMITTEE_SECRET_FILE).filter(|_| starts_log) {
                all.extend(plain(format!(
                    "Give {} and {MEMBER_NAMES} to the other servers' operators, over a secure channel. They keep both \
                     beside {DESCRIPTION}.",
                    secret.display()
                )));
                let text = format!(
                    "Give {DESCRIPTION} to the other operators, and the fingerprint over another channel. They run:"
                );
                all.push((
                    text,
                    format!("zipnet deployment apply FOLDER {DESCRIPTION} --fingerprint DIGITS"),
                ));
            }
            all.extend(self.start(folder).into_iter().filter(|_| !is_installed));
        }
        // The operator of a further server has done this already.
        if self.folders.iter().filter_map(|folder| folder.peer).any(|peer| self.next.is_published(peer)) {
            all.push(self.invite(", once you have compared the values above"));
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
                let how = if is_first_update {
                    ": copy the folder to its machine, and run ./install in it. A node that runs from its folder here has \
                     the files already."
                } else {
                    " too."
                };
                let then = if is_stopped { String::new() } else { self.after_update(*kind, *effect) };
                plain(format!("Update {}{how} {then}", self.running(*kind)).trim_end())
            }
            Step::Start(kind, peers) => match peers[..] {
                [peer] if let Some(folder) = self.folder(peer) => self.start(folder),
                _ if *kind == Kind::Client => {
                    vec![self.invite(", unless the new ones are waiting with it already. A bot with a deployment folder needs deployment.toml")]
                }
                _ => vec![self.start_elsewhere(*kind, peers)],
            },
            Step::Move(peer) => plain(format!(
                "Update {}, and restart it at its new address. Wait for a round before you move another node.",
                self.name(*peer)
            )),
            Step::Sign(key) => {
                let text = format!(
                    "Sign and publish a statement with the new address. KEY is the key file of operator {}:",
                    key.short()
                );
                vec![(text, "zipnet deployment publish . --key KEY".to_owned())]
            }
            Step::DeclareDead(server) => {
                let text = format!(
                    "If {} still runs, rotate the committee secret. Otherwise, run this on every other server:",
                    self.name(*server)
                );
                vec![(text, format!("zipnet retire --dead {}", server.short()))]
            }
            Step::Count(_) => Vec::from_iter(self.decide()),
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
                            statement. The list must name no later round than zipnet status on the new server. \
                            Copy ARCHIVE/history to any other archive. If the list has earlier logs, readers also \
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
            Step::Announce => vec![self.invite(" and readers again, who first stop their programs")],
        }
    }

    fn decide(&self) -> Option<Words> {
        let undecided = self.undecided();
        let text = format!(
            "Decide whether {} will count for your floor. This asks you, and a script passes --accept with the ids:",
            self.names(&undecided)
        );
        (!undecided.is_empty()).then(|| (text, "zipnet deployment apply .".to_owned()))
    }

    fn invite(&self, when: &str) -> Words {
        let descriptor = &self.next.descriptor;
        let settings = if descriptor.client_settings.is_empty() { " and the settings" } else { "" };
        let text = format!(
            "Give {DESCRIPTOR} to the members{when}. Tell those who trust you the fingerprint{settings}, over another \
             channel. {DISCARDS} The members run:"
        );
        (text, format!("zipnet join {DESCRIPTOR} --fingerprint \\\n  {}", descriptor.fingerprint()))
    }

    /// The nodes of a kind that run before and after the change.
    fn running(&self, kind: Kind) -> String {
        let peers = Vec::from_iter(
            self.next.of_kind(kind).map(|it| it.peer).filter(|it| self.applied.node(*it).is_some()),
        );
        if peers.is_empty() { format!("the {}s", kind.name()) } else { self.names(&peers) }
    }

    /// Whether the other operators can get the change from a server of this folder. A new log needs all nodes stopped.
    fn can_offer(&self, steps: &[Step]) -> bool {
        // The other nodes keep the last offer of a server that leaves.
        let runs = |folder| {
            Site::find(&self.files, folder)
                .is_some_and(|site| self.files.exists(site.state.join("admin.sock")))
        };
        let stays = |folder: &NodeFolder| {
            !folder.is_removed && folder.peer.is_some_and(|peer| self.next.is_published(peer))
        };
        let mut servers = self.folders.iter().filter(|folder| folder.kind == Kind::Server);
        let fits = self.next.offer().description.is_some();
        fits && !steps.contains(&Step::StopAll) && servers.any(|folder| stays(folder) || runs(folder))
    }

    /// How the other operators get the change from this folder's server, or else as a file.
    fn offer(&self, steps: &[Step], is_installed: bool) -> Vec<Words> {
        if !self.has_other_folders() {
            return Vec::new();
        }
        if !self.can_offer(steps) {
            return self.share();
        }

        let mut all = Vec::new();
        if has_service(self) && !is_installed {
            all.push((
                "Let your server offer the change:".to_owned(),
                "zipnet deployment apply .".to_owned(),
            ));
        }
        let mut command = "zipnet deployment apply FOLDER".to_owned();
        if self.applied.descriptor.fingerprint() != self.next.descriptor.fingerprint() {
            command += &format!(" --fingerprint \\\n  {}", self.next.descriptor.fingerprint());
        }
        let text = format!(
            "Tell the other operators what you have changed. Each runs this, which shows the change and asks. For a \
             relay, or if it shows nothing, give them {DESCRIPTION} to name after FOLDER:"
        );
        all.push((text, command));
        all
    }

    /// Whether the other operators must confirm more than a fingerprint.
    fn needs_force(&self) -> bool {
        let changes = agreement::changes(&self.applied, &self.next);
        changes.iter().any(|change| *change != Change::Fingerprint)
            || review::large_turnover(&self.applied, &self.next).next().is_some()
    }

    fn share(&self) -> Vec<Words> {
        if !self.has_other_folders() {
            return Vec::new();
        }
        let has_new_descriptor = self.applied.descriptor.fingerprint() != self.next.descriptor.fingerprint();
        let consent = if self.needs_force() {
            " Tell them what you have changed, because they must confirm it with --force."
        } else {
            ""
        };
        let text = format!(
            "Give {DESCRIPTION} to the other operators.{consent} Each runs this, and follows the steps that it prints:"
        );
        let mut commands = format!("zipnet deployment apply FOLDER {DESCRIPTION}");
        if has_new_descriptor {
            commands = format!("{commands} --fingerprint \\\n  {}", self.next.descriptor.fingerprint());
        }

        vec![(text, commands)]
    }

    fn after_update(&self, kind: Kind, effect: Effect) -> String {
        let stalls_rounds = turnover(&self.applied.descriptor, &self.next.descriptor).is_some()
            || raises_period(&self.applied, &self.next);
        let text = match (effect, kind) {
            (Effect::None | Effect::Reload, _) => "No restart is needed.",
            (_, Kind::Server) if stalls_rounds => {
                "Then restart one server at a time, each after `zipnet wait leader` has succeeded."
            }
            (_, Kind::Server) => {
                "Then restart one server at a time, each after `zipnet wait rounds` has succeeded on the one before."
            }
            (_, Kind::Aggregator) => "Then restart the standbys, and the aggregator last.",
            (_, Kind::Relay | Kind::Client | Kind::Archive | Kind::Reader) => "Each needs a restart.",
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
    fn start_elsewhere(&self, kind: Kind, peers: &[PeerId]) -> Words {
        let secret = if kind == Kind::Server {
            " Send the files committee-secret and member-names securely, to be kept beside it."
        } else {
            ""
        };
        let text =
            format!("Give {DESCRIPTION} to the machine of {}.{secret} Its operator runs:", self.names(peers));
        let own = self
            .signed
            .values()
            .chain(signed_here(&self.statements))
            .find(|statement| peers.iter().all(|peer| statement.declares.servers.contains(peer)));
        let key =
            String::from_iter(own.map(|statement| format!(" \\\n  --own-key \\\n  {}", statement.operator)));
        let start = if has_service(self) { " --start" } else { "" };
        let fingerprint = self.next.descriptor.fingerprint();
        (
            text,
            format!(
                "zipnet deployment apply FOLDER {DESCRIPTION}{start} --fingerprint \\\n  {fingerprint}{key}"
            ),
        )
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
