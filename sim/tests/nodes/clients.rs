//! What a client does between rounds, after a suspension, and with the outcome of a message.

use std::time::Duration;

use zipnet_core::machine::{Outcome, RequestId};
use zipnet_facts::variable as var;
use zipnet_link::event::Event;
use zipnet_sim_world::network::Model;

use crate::testbed::{Deployment, Node, simulate, sleep_s};

/// How many timers a node sets in this many seconds.
async fn timers_within(node: &Node, seconds: u64) -> u64 {
    let before = node.host.processor().timers();
    sleep_s(seconds).await;
    node.host.processor().timers() - before
}

#[test]
fn a_client_wakes_rarely_while_rounds_go_on_and_twice_a_second_in_an_outage() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        sleep_s(70).await;

        // That is 40 rounds.
        let timers = timers_within(&deployment.client, 120).await;
        assert!(timers <= 80, "{timers} timers");

        deployment.aggregator.stop().await;
        let timers = timers_within(&deployment.client, 20).await;
        assert!(timers >= 40, "{timers} timers");
    });
}

#[test]
fn a_client_that_takes_part_in_rounds_never_returns_to_the_servers() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        deployment.client.forget_events();

        sleep_s(135).await;
        assert_eq!(deployment.client.count(|event| matches!(event, Event::Linked { .. })), 0);
    });
}

#[test]
fn a_receipt_has_the_size_of_the_messages_round() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        let other = testbed.client("other").with(var::BOOTSTRAP, deployment.servers[0].locator());
        let other = other.started().await;
        other.await_round().await;

        let mut receipt = deployment.client.handle().submit(RequestId(1), vec![1]).await.unwrap().unwrap();
        let settled = std::future::poll_fn(|context| receipt.poll_settled(context)).await.unwrap();
        assert_eq!((settled.fate.outcome, settled.participants), (Outcome::Landed, Some(2)));
        assert!(!settled.by_suspension);
    });
}

#[test]
fn no_header_that_waited_during_a_suspension_takes_a_message() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        let client = &deployment.client;
        let mut receipt = client.handle().submit(RequestId(1), vec![1]).await.unwrap().unwrap();

        client.host.suspend();
        sleep_s(4).await;
        client.host.resume();
        let settled = std::future::poll_fn(|context| receipt.poll_settled(context)).await.unwrap();
        assert_eq!((settled.fate.outcome, settled.fate.sealed_for()), (Outcome::Dropped, None));
        assert!(settled.by_suspension && client.view().await.common().is_resuming);
    });
}

#[test]
fn envelopes_do_not_pile_up_on_a_slow_uplink() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        let other = testbed.client("other").with(var::BOOTSTRAP, deployment.servers[0].locator());
        let other = other.started().await;
        other.await_round().await;
        let client = deployment.client.host.index();

        // An envelope of 16 kB takes eight seconds, and a round three.
        let slow = Model { bandwidth: Some(2_000), ..Model::local() };
        testbed.network().set_model(client, deployment.aggregator.host.index(), slow);
        sleep_s(60).await;
        let backlog = testbed.network().drained_at(client).since(zipnet_sim_world::runtime::now());
        assert!(backlog < Duration::from_secs(12), "{backlog:?}");
    });
}

#[test]
fn a_clients_status_shows_the_switch_and_the_lack_of_pins() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;

        assert!(deployment.client.view().await.common().is_test);
        assert!(deployment.client.view().await.client().unwrap().is_unpinned);
    });
}
