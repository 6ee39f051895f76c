//! The single fields of a status, for each role, in situations whose truth the test knows.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable as var;
use zipnet_link::committee::members::ServerState;
use zipnet_link::status::{Awaits, Status};

use crate::testbed::{Deployment, Node, simulate, sleep_s};

fn ids<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> BTreeSet<PeerId> {
    nodes.into_iter().map(|node| node.id()).collect()
}

#[test]
fn every_role_shows_the_same_round_and_its_own_links() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 3).started().await;
        let Deployment { servers, aggregator, client } = &deployment;
        sleep_s(20).await;
        client.await_round().await;
        let truth = servers[0].view().await;

        for (node, role, linked) in [
            (&servers[1], "server", ids([&servers[0], &servers[2], aggregator])),
            (aggregator, "aggregator", ids(servers)),
            (client, "client", ids([aggregator])),
        ] {
            let view = node.view().await;
            let last = view.common().progress.finalized.unwrap();
            assert_eq!((&*Status::of(&view).role, view.linked()), (role, &linked));
            assert_eq!(
                (last.round, last.participants),
                (truth.common().progress.finalized.unwrap().round, 1),
                "{role}"
            );
            assert_eq!(BTreeSet::from_iter(view.roster().to_vec()), ids(servers), "{role}");
            assert_eq!(view.common().aggregator, Some(aggregator.id()), "{role}");
            assert_eq!(view.min_participants(), 1, "{role}");
        }
    });
}

#[test]
fn the_servers_of_a_settled_committee_agree_on_it() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 3).started().await;
        sleep_s(10).await;
        let first = deployment.servers[0].view().await;

        for server in &deployment.servers {
            let view = server.view().await;
            assert_eq!((view.leader(), view.log()), (first.leader(), first.log()));
            assert_eq!(
                (&view.server().unwrap().consensus.voters, view.clients()),
                (&ids(&deployment.servers), 1)
            );
            assert!(
                view.server().unwrap().consensus.has_vote
                    && view.server().unwrap().consensus.is_settled
                    && view.server().unwrap().consensus.is_leader_active
            );
            assert!(
                !view.server().unwrap().consensus.leader_is_silent
                    && !view.server().unwrap().consensus.voters_are_outdated
                    && !view.server().unwrap().aggregators.rejects_current
            );
            assert!(
                view.server().unwrap().consensus.learners.is_empty()
                    && view.server().unwrap().consensus.old_disks.is_empty()
                    && view.server().unwrap().consensus.new_voters.is_empty()
            );
            assert!(view.server().unwrap().servers.values().all(|state| *state == ServerState::Registered));
        }
    });
}

#[test]
fn a_server_shows_its_own_settings() {
    simulate(async |testbed| {
        let listed = [testbed.machine("aggregator").id(), testbed.machine("standby").id()];
        let members =
            Vec::from_iter((1..=5).map(|it| testbed.machine(&format!("member-{it}")).id().to_string()));
        let server = testbed
            .server("node")
            .with(var::FIRST_VOTERS, 1)
            .with(var::AGGREGATOR, format!("{},{}", listed[0], listed[1]))
            .with(var::MAX_ABSENT, 1)
            .with(var::MIN_SERVERS, 1)
            .with_file(var::ALLOWED_CLIENTS, members.join("\n"))
            .started()
            .await;
        sleep_s(10).await;

        let view = server.view().await;
        assert_eq!(view.server().unwrap().aggregators.listed, listed);
        assert_eq!(
            (
                view.server().unwrap().listed_clients,
                view.server().unwrap().max_absent,
                view.server().unwrap().own_floor
            ),
            (Some(5), Some(1), 4)
        );
        assert_eq!((view.min_participants(), view.server().unwrap().min_servers), (4, Some(1)));
    });
}

#[test]
fn a_follower_shows_that_its_leader_is_gone() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 2).started().await;
        let mut leader = deployment.take_leader().await;
        leader.kill();

        sleep_s(3).await;
        let view = deployment.servers[0].view().await;
        assert!(
            view.server().unwrap().consensus.leader_is_silent
                && !view.server().unwrap().consensus.is_leader_active
        );
        sleep_s(15).await;
        let view = deployment.servers[0].view().await;
        assert_eq!((view.leader(), view.linked().contains(&leader.id())), (None, false));
    });
}

#[test]
fn a_server_shows_a_departure_and_what_a_round_waits_for() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let leader = deployment.take_leader().await;
        deployment.client.kill();
        sleep_s(8).await;
        assert_eq!(
            leader.view().await.round().unwrap().open.clone().map(|open| open.awaits),
            Some(Awaits::Aggregate)
        );

        deployment.servers[0].stop().await;
        sleep_s(2).await;
        let view = leader.view().await;
        assert_eq!(view.server().unwrap().servers[&deployment.servers[0].id()], ServerState::Departed);
        assert_eq!(view.server().unwrap().consensus.voters.len(), 3);
    });
}

#[test]
fn a_withdrawn_refusal_counts_toward_the_quota_for_16_rounds() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        let server = &deployment.servers[0];
        let other = testbed.client("other").with(var::BOOTSTRAP, server.locator()).started().await;
        other.await_round().await;

        server.handle().refuse([other.id()].into());
        server.await_round().await;
        server.handle().refuse(BTreeSet::new());
        for (rounds, used) in [(2, 1), (10, 1), (8, 0)] {
            for _ in 0..rounds {
                server.await_round().await;
            }
            assert_eq!(server.view().await.server().unwrap().exclusions.quota_used, used);
        }
    });
}

#[test]
fn a_reader_is_ready_only_once_a_round_has_finished_while_it_was_linked() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        deployment.client.stop().await;
        sleep_s(60).await;

        let reader = testbed.client("reader").with(var::BOOTSTRAP, deployment.servers[0].locator());
        let reader = reader.into_reader().started().await;
        sleep_s(5).await;
        let view = reader.view().await;
        assert!(view.common().progress.finalized.is_some() && !Status::of(&view).ready);

        deployment.client.start().await;
        reader.await_round().await;
        assert!(Status::of(&reader.view().await).ready);
    });
}
