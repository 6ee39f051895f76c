//! Unit tests of the committee's state machine: the commands that it accepts and refuses, and what it reports.
#![expect(clippy::unwrap_used, reason = "a test that meets something else has failed")]

extern crate std;

use alloc::sync::Arc;
use alloc::vec;
use std::format;

use super::aggregators::CANDIDATES_MAX;
use super::*;
use crate::checks::{Check, Strict};
use crate::crypto::key::{PublicKey, Signature};
use crate::types::bitmap::Bitmap;
use crate::types::id::{Counter, Epoch, RegistryVersion, Role};
use crate::wire::message::{
    Aggregate, AnnouncedState, Approval, ClientBatch, ClientRefusal, Floors, Header, HeaderSignature,
    Partial, Record, RecordSignature, Testimony,
};

mod aggregators;
pub(crate) mod cast;
mod clients;
mod extremes;
#[path = "../../tests/fixture.rs"]
mod fixture;
mod rounds;
mod sequences;
mod servers;
mod snapshots;
mod switches;

use cast::{Cast, LOG, Member, OTHER_LOG, Stage, Step, break_signature, changed};

/// A named mutation of a valid value, and the reason for which the result must be refused.
type Wrong<T> = (&'static str, Refused, fn(&mut T));

/// Asserts that each mutation is refused for its reason, and that the valid value is then accepted.
fn only_right<T: Clone>(stage: &mut Stage, valid: &T, command: fn(T) -> Command, wrong: &[Wrong<T>]) {
    for (what, reason, change) in wrong {
        stage.refuses(what, *reason, &command(changed(valid, change)));
    }
    stage.accepts(&command(valid.clone()));
}

#[test]
fn reasons_have_stable_names() {
    let names = [
        (Refused::WrongLog, "wrong-log"),
        (Refused::NotInRegistry, "not-in-registry"),
        (Refused::Stopping, "stopping"),
    ];
    for (reason, name) in names {
        assert_eq!(reason.name(), name);
        assert_eq!(format!("{reason}"), name);
    }
}
