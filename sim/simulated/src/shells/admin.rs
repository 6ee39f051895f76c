//! What a simulated node answers at its admin socket.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use openraft_rt::AsyncRuntime as _;
use serde_json::json;
use zipnet_core::types::id::PeerId;
use zipnet_link::admin::{Answer, Started, orders};
use zipnet_link::config::parse_peer;
use zipnet_link::control::Handle;
use zipnet_link::status::Status;
use zipnet_node::server::plan::{Plan, Step};
use zipnet_properties::{Request, Seen, Setting};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_node::defect::Defects;
use zipnet_sim_world::runtime::{SimRuntime, now};

use crate::collector::Collector;
use crate::machines::Machines;
use crate::previous;

/// One process of a node.
#[derive(Clone, Debug)]
pub(crate) struct Admin {
    node: NodeId,
    handle: Handle,
    collector: Collector,
    checks: Defects,
    started: Rc<RefCell<Started>>,
    /// By the wall clock, in milliseconds.
    pub(super) started_at: u64,
    refused: Rc<RefCell<BTreeSet<PeerId>>>,
    previous: Option<Arc<dyn previous::Process>>,
}

impl Admin {
    /// For the process that has just started.
    pub(crate) fn of(machines: &Machines, node: NodeId, started: Started) -> Option<Self> {
        let machine = machines.get(node);
        Some(Self {
            node,
            handle: machine.handle.clone()?,
            collector: machines.collector.clone(),
            checks: machines.checks(node),
            started: Rc::new(RefCell::new(started)),
            started_at: super::session::wall_clock(),
            refused: Rc::clone(&machine.refused),
            previous: machine.previous.clone(),
        })
    }

    /// A request with a body is an order. `None` if the node has ended.
    pub(super) async fn answer(&self, route: &str, body: Option<Vec<u8>>) -> Option<Answer> {
        let (path, query) = route.split_once('?').unwrap_or((route, ""));
        let segments = Vec::from_iter(path.split('/').skip(1));
        match body {
            Some(body) => self.obey(route, &segments, &body).await,
            None => self.page(&segments, query == "table").await,
        }
    }

    async fn page(&self, segments: &[&str], is_table: bool) -> Option<Answer> {
        let text = |body| Answer { status: 200, body };
        Some(match *segments {
            ["status"] if is_table => text(self.status().await?.to_string()),
            ["status"] => Answer::json(&self.status().await?),
            ["started"] => Answer::json(&*self.started.borrow()),
            _ if self.previous.is_some() => Answer { status: 404, body: String::new() },
            ["offers"] => Answer::json(&self.handle.offers().await?),
            ["nodes"] => Answer::json(&self.handle.nodes().await?),
            ["refused"] => self.refusals().await?,
            ["plan", step, peer] => {
                let view = self.handle.view().await?;
                let plan = match Step::of_path(&view, step, peer) {
                    Ok(step) => Plan::of(&view, step),
                    Err(invalid) => return Some(invalid),
                };
                let answer = if is_table { text(plan.to_string()) } else { Answer::json(&plan) };
                Answer { status: if plan.safe { 200 } else { 409 }, ..answer }
            }
            _ => Answer { status: 404, body: String::new() },
        })
    }

    async fn status(&self) -> Option<Status> {
        if let Some(previous) = &self.previous {
            return previous.status().await;
        }
        let view = self.handle.view().await?;
        self.collector.shows(self.node, now(), &view);
        Some(Status::of(&view))
    }

    async fn obey(&self, route: &str, segments: &[&str], body: &[u8]) -> Option<Answer> {
        match *segments {
            ["max-absent"] => return Some(self.allow_absent(body)),
            [order @ ("refuse" | "unrefuse"), client] => {
                return self.change_refusal(client, order == "refuse").await;
            }
            ["approve", written] => {
                parse_peer(written).into_iter().for_each(|it| self.show(Seen::Request(Request::Approve(it))))
            }
            ["transfer-leadership", ..] => self.show(Seen::Request(Request::TransferLeadership)),
            ["stop"] => self.collector.ledger(|ledger| ledger.interrupt(self.node)),
            _ => {}
        }
        let answer = orders::carry_out(&self.handle, route, SimRuntime::sleep, &self.checks).await?;
        if orders::leaves(route, &answer) {
            madsim::task::spawn(orders::stop_once_retired(self.handle.clone(), SimRuntime::sleep));
        }
        Some(answer)
    }

    fn allow_absent(&self, value: &[u8]) -> Answer {
        match String::from_utf8_lossy(value).parse() {
            Ok(most) if self.started.borrow_mut().allow_absent(&self.handle, most) => {
                self.show(Seen::Setting(Setting::MaxAbsent(most)));
                Answer::json(&())
            }
            Ok(_) | Err(_) => Answer::refused("take this value"),
        }
    }

    async fn change_refusal(&self, written: &str, refuses: bool) -> Option<Answer> {
        let mut known = BTreeSet::from_iter(self.handle.clients(written.to_owned()).await?);
        let mut refused = self.refused.borrow_mut();
        known.extend(refused.iter().filter(|client| client.to_string().starts_with(written)));
        known.extend(parse_peer(written));
        let [client] = Vec::from_iter(known)[..] else {
            return Some(Answer::refused(&format!(
                "not exactly one client has an id that begins with {written}"
            )));
        };
        let changed = if refuses { refused.insert(client) } else { refused.remove(&client) };
        self.handle.refuse(refused.clone());
        Some(Answer::json(&json!({ "client": client.to_string(), "changed": changed })))
    }

    async fn refusals(&self) -> Option<Answer> {
        let view = self.handle.view().await?;
        let Some(view) = view.server() else {
            return Some(Answer::wrong("only a server can refuse clients"));
        };
        let own = view.exclusions.refusals.get(&view.common.me);
        let row = |client: &PeerId| {
            json!({
                "client": client.to_string(),
                "refused": own.is_some_and(|own| own.contains(client)),
                "registered": view.exclusions.pending.contains(client),
            })
        };
        let clients = Vec::from_iter(self.refused.borrow().iter().map(row));
        Some(Answer::json(&json!({ "clients": clients, "most": view.exclusions.quota })))
    }

    fn show(&self, seen: Seen<'_>) {
        self.collector.look(self.node, now(), seen);
    }
}
