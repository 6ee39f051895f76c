//! A machine for tests, which has only a disk and a counter in place of randomness.

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use zipnet_core::types::time::Time;

use super::{Disk, Host, MemoryDisk, Nodes, Pending, Services, System, Terminal};

#[derive(Debug)]
struct Sample {
    disk: Rc<MemoryDisk>,
    draws: Cell<u8>,
}

pub(crate) fn host() -> (Host, Rc<MemoryDisk>) {
    let disk = Rc::new(MemoryDisk::new(Path::new("/home"), &[]));
    (Rc::new(Sample { disk: Rc::clone(&disk), draws: Cell::new(0) }), disk)
}

impl System for Sample {
    fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    fn services(&self) -> &dyn Services {
        panic!("it has no services")
    }

    fn nodes(&self) -> &dyn Nodes {
        panic!("it has no nodes")
    }

    fn now(&self) -> Time {
        Time::default()
    }

    fn wall_clock(&self) -> u64 {
        0
    }

    fn sleep(&self, _: Duration) -> Pending<'_, ()> {
        panic!("its time stands still")
    }

    fn random(&self) -> [u8; 32] {
        self.draws.update(|draws| draws + 1);
        [self.draws.get(); 32]
    }
}

impl Terminal for Sample {
    fn to_stdout(&self, _: &str) {}

    fn to_stderr(&self, _: &str) {}

    fn can_ask(&self) -> bool {
        false
    }

    fn read_answer(&self) -> io::Result<Option<String>> {
        Ok(None)
    }

    fn ignore_interrupts(&self) {}
}
