//! The steps that remain after each change, in an order that keeps rounds running.

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::COMMITTEE_SECRET_FILE;

use super::folder::Deployment;
use super::new_node::NewNode;
use super::node::Kind;
use super::remove::Member;
use crate::error::CliError;

const RELOADED: &str = "The list is reloaded without a restart.";
const ROLLING: &str = "In either case, restart one server at a time, each after `zipnet wait rounds` has succeeded on the one before.";
/// The highest floor applies, so rounds that it has stalled cannot resume before the last restart.
const ROLLING_FLOOR: &str = "If the old floor has stalled the rounds, use `zipnet wait leader` instead.";
const AGGREGATORS: &str = "In either case, restart the standbys, then the aggregator.";
const RESTART: &str = "In either case, a restart is needed.";

pub(super) const EVERY_KIND: [Kind; 5] =
    [Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client, Kind::Archive];

impl Deployment {
    /// After a node was added. `has_folder` is false if another operator has added it.
    pub(super) fn steps_to_add(
        &mut self,
        new: &NewNode,
        has_folder: bool,
        statement: Option<&str>,
    ) -> Result<(), CliError> {
        let listing = match (new.kind, statement) {
            (Kind::Server, Some(statement)) => format!("apply FOLDER {statement}"),
            (kind, _) => {
                let kind = if kind == Kind::Aggregator { "standby" } else { kind.name() };
                let address = new.address.as_ref().map(|address| format!(" {address}")).unwrap_or_default();
                format!("add FOLDER {kind}{address} \\\n  --id {}", new.peer)
            }
        };
        let elsewhere = |this: &mut Self, order| {
            if has_folder { this.other_folders_step(&listing, order) } else { Ok(()) }
        };
        let start = |this: &mut Self| if has_folder { this.start_step(new) } else { Ok(()) };
        match new.kind {
            Kind::Server | Kind::Client => {
                // A server signs no round with many clients that it does not list, so the aggregators learn of them
                // last.
                self.report.update_step(&[Kind::Server], RELOADED);
                elsewhere(
                    self,
                    if new.kind == Kind::Client { " Update all servers before any aggregator." } else { "" },
                )?;
                self.report.update_step(&[Kind::Aggregator, Kind::Relay], RELOADED);
                start(self)?;
            }
            Kind::Aggregator => {
                start(self)?;
                self.report.update_step(&[Kind::Server], ROLLING);
                self.report.update_step(&[Kind::Relay], RESTART);
                elsewhere(self, "")?;
            }
            Kind::Relay => {
                start(self)?;
                self.report.update_step(&[Kind::Aggregator], AGGREGATORS);
                elsewhere(self, "")?;
                self.report.update_step(&[Kind::Client], "A client uses the relay after its next restart.");
            }
            Kind::Archive => {
                start(self)?;
                self.archive_steps()?;
            }
        }
        if statement.is_some() && new.kind == Kind::Server && !self.descriptor.archives.is_empty() {
            self.report.history_step();
        }
        match (statement, new.kind) {
            (Some(statement), Kind::Server) => self.report.publish_step(
                "Publish the statement. The command waits until the server takes part in rounds, and clients then pin it:",
                statement,
            ),
            (Some(statement), _) => self.report.publish_step("Publish its address:", statement),
            (None, _) => {}
        }
        Ok(())
    }

    /// After one of this operator's servers was removed. `signed` is the statement that does only that, if there is
    /// one.
    pub(super) fn steps_to_retire(
        &mut self,
        server: &Member,
        peer: PeerId,
        signed: Option<&str>,
    ) -> Result<(), CliError> {
        let name = &server.name;
        if let Some(statement) =
            self.unpublished_removal(peer)?.as_deref().filter(|_| signed.is_none()).or(signed)
        {
            self.report.publish_step(
                "Publish the statement, so that clients stop waiting for the server:",
                statement,
            );
        }
        let (state, disable, service) = if self.files.root().join(name).join("state").exists() {
            (format!("{name}/state"), "", "")
        } else {
            let service = " NAME is the name that it was installed under.";
            ("/var/lib/zipnet/NAME".to_owned(), "systemctl disable --now zipnet-server@NAME", service)
        };
        let text = format!(
            "Retire {name} on its machine. If it is dead, run `zipnet retire --dead {}` on the other servers instead. \
             Then destroy its secrets, and delete its folder.{service}",
            peer.short()
        );
        let (leave, wipe) = (
            format!("zipnet leave --wait --state-dir {state}"),
            format!("zipnet wipe --yes --state-dir {state}"),
        );
        self.report.step(&text, &[&leave, disable, &wipe]);
        self.report.update_step(&EVERY_KIND, "No restart is needed.");
        let command = signed
            .map_or_else(|| format!("remove FOLDER {}", peer.short()), |it| format!("apply FOLDER {it}"));
        self.other_folders_step(&command, "")
    }

    /// After another operator's server was removed.
    pub(super) fn steps_to_delist(&mut self, server: PeerId) {
        self.report
            .step(&format!("Wait until the operator of server {} has retired it.", server.short()), &[]);
        self.report.update_step(&EVERY_KIND, "No restart is needed.");
    }

    /// After a node other than a server was removed.
    pub(super) fn steps_to_remove(&mut self, node: &Member) -> Result<(), CliError> {
        let stop = format!(
            "Stop {} with `zipnet stop` or systemctl, wipe its state, and destroy its secret.",
            node.name
        );
        let elsewhere = |this: &mut Self, order| {
            node.peer.map_or(Ok(()), |peer| {
                this.other_folders_step(&format!("remove FOLDER {}", peer.short()), order)
            })
        };
        match node.kind {
            Kind::Aggregator => {
                if let Some(successor) = self.members(Kind::Aggregator)?.first() {
                    let text = "If `zipnet status` on a server shows that it is in use, first run this on every server:";
                    self.report.step(text, &[&format!("zipnet approve \\\n  {}", successor.peer)]);
                }
                self.report.update_step(&[Kind::Server], ROLLING);
                self.report.update_step(&[Kind::Relay], RESTART);
                elsewhere(self, "")?;
                self.report.step(&stop, &[]);
            }
            Kind::Relay => {
                self.report
                    .step(&format!("{stop} Its clients move to another relay or to the aggregator."), &[]);
                self.report.update_step(&[Kind::Aggregator], AGGREGATORS);
                elsewhere(self, "")?;
                self.report.update_step(
                    &[Kind::Client],
                    "A client warns of the missing relay until its next restart.",
                );
            }
            Kind::Server | Kind::Client => {
                self.report.update_step(&[Kind::Aggregator, Kind::Relay], RELOADED);
                elsewhere(self, " Update all aggregators before any server.")?;
                self.report.update_step(&[Kind::Server], RELOADED);
                self.report.step(&stop, &[]);
            }
            Kind::Archive => {
                self.archive_steps()?;
                self.report
                    .step(&format!("Stop {}. Keep any records that no other archive has.", node.name), &[]);
            }
        }
        Ok(())
    }

    /// After shared settings have changed. `flags` are those that the descriptor does not carry to other operators.
    pub(super) fn steps_to_set(
        &mut self,
        is_new_log: bool,
        is_announced: bool,
        lowers_floor: bool,
        flags: &str,
    ) -> Result<(), CliError> {
        let elsewhere = |this: &mut Self| {
            if is_announced || !flags.is_empty() { this.descriptor_step(flags) } else { Ok(()) }
        };
        if is_new_log {
            self.report.step(
                "Announce a maintenance window, and stop every node. The servers will start a new log.",
                &[],
            );
            self.report.update_step(&EVERY_KIND, "");
            elsewhere(self)?;
            self.report.step(
                "Start the servers, then the aggregators and relays, then the clients and archives.",
                &[],
            );
        } else {
            let order = if lowers_floor { &format!("{ROLLING} {ROLLING_FLOOR}") } else { ROLLING };
            self.report.update_step(&[Kind::Server], order);
            elsewhere(self)?;
            self.report.update_step(&[Kind::Client], RESTART);
            self.report.update_step(&[Kind::Aggregator, Kind::Relay, Kind::Archive], "No restart is needed.");
        }
        if is_announced {
            self.report.announce_step(&self.descriptor);
        }
        Ok(())
    }

    fn archive_steps(&mut self) -> Result<(), CliError> {
        let then = "Archives and programs that read need a restart; zipnet-client does not.";
        self.report.update_step(&[Kind::Client, Kind::Archive], then);
        self.descriptor_step("")?;
        self.report.announce_step(&self.descriptor);
        Ok(())
    }

    fn descriptor_step(&mut self, flags: &str) -> Result<(), CliError> {
        self.other_folders_step(
            &format!("set FOLDER{flags}"),
            " Copy descriptor.json into each of those folders first.",
        )
    }

    /// The step for the operators of the servers and aggregators that have no folder here, if there are any.
    fn other_folders_step(&mut self, arguments: &str, detail: &str) -> Result<(), CliError> {
        let members = [self.bootstrap(None), self.members(Kind::Aggregator)?].concat();
        if members.iter().any(|member| self.node(member.peer).is_none()) {
            let text = format!(
                "Have the operators of the other deployment folders run this, and follow its steps.{detail}"
            );
            self.report.step(&text, &[&format!("zipnet deployment {arguments}")]);
        }
        Ok(())
    }

    fn start_step(&mut self, new: &NewNode) -> Result<(), CliError> {
        let node = self.nodes.last().expect("it was just created");
        if let Some(path) = node.file(COMMITTEE_SECRET_FILE)
            && self.files.read(&path)?.is_none()
        {
            self.report
                .step(&format!("Copy the committee secret of a running server to {}.", path.display()), &[]);
        }
        let (by_hand, then) = match new.kind {
            Kind::Archive => (
                "zipnet archive public --descriptor descriptor.json".to_owned(),
                "Serve its folder `public` at its URL.",
            ),
            kind => (
                format!("zipnet-{} --config node.env", kind.unit()),
                "Unless it runs here, delete its secrets here.",
            ),
        };
        let text = format!("Copy {} to its machine, and start it from there. {then}", new.name);
        let service = format!("{:<52} # as a service, or", "sudo ./install");
        self.report.step(&text, &[&service, &format!("{by_hand:<52} # by hand")]);
        Ok(())
    }
}
