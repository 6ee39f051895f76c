//! Sends what a Byzantine aggregator says unprompted. A tap cannot, because a standby's process is silent towards clients.

use openraft_rt::AsyncRuntime as _;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Deviation;
use zipnet_sim_adversary::unprompted_every;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::runtime::SimRuntime;

use crate::machines::Machines;

impl Machines {
    /// Goes on until the node has another deviation.
    pub(super) fn send_unprompted(&self, node: NodeId, deviation: Deviation) {
        let Some(every) = unprompted_every(deviation) else { return };
        let (liar, network, from) =
            (self.get(node).liar.clone(), self.simulation.network().clone(), self.index(node));
        let clients = self.cast.of_role(self.cast.get(node).home, Role::Client);
        let clients = Vec::from_iter(clients.map(|client| (self.index(client), self.cast.peer(client))));
        madsim::task::spawn(async move {
            while liar.deviation() == deviation {
                for (to, peer) in &clients {
                    for (channel, message) in liar.unprompted(*peer) {
                        network.inject(from, *to, channel, message);
                    }
                }
                SimRuntime::sleep(every).await;
            }
        });
    }
}
