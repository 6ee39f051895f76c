//! What a reader, and a client that also reads, pass on to the application.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use zipnet_core::machine::Report;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::wire::{self, abridged};
use zipnet_facts::variable as var;
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::Consumer;
use zipnet_link::status::View;
use zipnet_sim_world::util::lock;

use crate::statements::{descriptor, statement};
use crate::testbed::{Deployment, Loss, Node, Testbed, simulate, sleep_s};

type Position = (LogId, Round, Digest);

#[derive(Debug, Default)]
struct Application(Mutex<Received>);

#[derive(Debug, Default)]
struct Received {
    confirmed: Vec<Position>,
    /// The sequence number of each statement that it was given.
    sequences: Vec<u64>,
    /// What it has read elsewhere, until the reader takes it.
    positions: Vec<Position>,
    is_closed: bool,
}

impl Application {
    fn of(node: &mut Node) -> Arc<Self> {
        let application = Arc::new(Self::default());
        node.set_consumer(application.clone());
        application
    }

    fn received(&self) -> MutexGuard<'_, Received> {
        lock(&self.0)
    }

    fn rounds(&self) -> Vec<u64> {
        self.received().confirmed.iter().map(|(_, round, _)| round.0).collect()
    }
}

impl Consumer for Application {
    fn report(&self, report: &Report) {
        if let Report::RecordSeen { record, digest, confirmed: true, .. } = report {
            self.received().confirmed.push((record.log, record.round, *digest));
        }
    }

    fn statements(&self, current: &Operators, _: &[Statement]) {
        self.received().sequences.extend(current.sequences().into_values());
    }

    fn lacks(&self, _: Option<LogId>) {}

    fn take_positions(&self) -> Vec<Position> {
        std::mem::take(&mut self.received().positions)
    }

    fn close(&self) {
        self.received().is_closed = true;
    }
}

fn is_record(channel: Channel, message: &Bytes) -> bool {
    let is_abridged_record = abridged::name(message).is_some_and(|name| name.starts_with("record"));
    channel == Channel::Protocol && (wire::is_about_record(message) || is_abridged_record)
}

/// A reader and a client that have not been started yet. Both pin the deployment's first server.
fn readers(testbed: &Testbed, deployment: &Deployment) -> [Node; 2] {
    let descriptor = descriptor(vec![statement("operator", 1, &[&deployment.servers[0]])]);
    let nodes = [testbed.client("reader").into_reader(), testbed.client("member")];
    nodes.map(|node| node.with_file(var::DESCRIPTOR, &descriptor))
}

#[test]
fn an_application_gets_each_record_and_statement_and_the_end() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;

        for mut node in readers(&testbed, &deployment) {
            let application = Application::of(&mut node);
            node.start().await;
            node.handle().offer_statement(statement("operator", 2, &[&deployment.servers[0]])).await;
            sleep_s(10).await;
            let view = node.view().await;
            assert!(
                view.common().progress.finalized_count >= 2
                    && !view.client().is_some_and(|client| client.is_unpinned)
                    && !view.common().progress.is_stalled()
            );

            node.stop().await;
            assert_eq!(
                application.rounds(),
                Vec::from_iter(1..=view.common().progress.finalized.unwrap().round.0)
            );
            assert_eq!(application.received().sequences, [1, 2]);
            assert!(application.received().is_closed);
        }
    });
}

#[test]
fn reading_resumes_after_the_applications_position() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1);
        let witness = Application::of(&mut deployment.client);
        let deployment = deployment.started().await;
        sleep_s(10).await;

        for mut node in readers(&testbed, &deployment) {
            let application = Application::of(&mut node);
            application.received().positions.push(witness.received().confirmed[1]);
            node.start().await;
            sleep_s(4).await;
            assert_eq!(application.rounds()[..2], [3, 4]);
        }
    });
}

#[test]
fn a_reader_warns_once_of_a_position_ahead_of_the_log() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        let log = deployment.servers[0].view().await.log().unwrap();
        let [mut reader, _] = readers(&testbed, &deployment);
        Application::of(&mut reader).received().positions.push((log, Round(500), Digest::default()));

        reader.start().await;
        sleep_s(10).await;
        assert_eq!(reader.warnings_with("waiting for r501"), 1);
        let View::Reader(view) = reader.view().await else { panic!("it is a reader") };
        assert_eq!(view.behind_start.map(|(from, ..)| from), Some(Round(501)));
    });
}

#[test]
fn a_client_keeps_one_server_for_a_while_if_its_aggregator_withholds_records() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 2);
        let application = Application::of(&mut deployment.client);
        let loss = Loss::install([&mut deployment.aggregator], is_record);
        let deployment = deployment.started().await;
        let client = &deployment.client;

        loss.begin();
        sleep_s(20).await;
        client.forget_events();
        let before = application.rounds().len();
        sleep_s(15).await;
        assert!(application.rounds().len() >= before + 4);
        assert_eq!(client.view().await.linked().len(), 2);
        assert!(!deployment.servers.iter().any(|server| client.is_linked(server)), "no link is new");

        loss.end();
        sleep_s(40).await;
        assert_eq!(*client.view().await.linked(), [deployment.aggregator.id()].into());
        assert_eq!(application.rounds(), Vec::from_iter(1..=application.rounds().len() as u64));
    });
}
