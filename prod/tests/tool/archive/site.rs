//! A synthesized archive, and an nginx on loopback that serves it.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use zipnet::{Digest, LogId, NodeSecret, Position, Round};
use zipnet_core::archive::Entry;
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::message::Record;
use zipnet_transport::archive::{Source, Writer};

use crate::support::{NAME, Process, leave_out, reserved_address, secret_of, until, variables};

/// The keys of a test instance's servers, in the order of a roster.
fn keys() -> Vec<Identity> {
    let secret = |number| {
        NodeSecret::from_text(&secret_of(&format!("server-{number}")), &Instance::new(NAME).unwrap())
    };
    let mut keys = Vec::from_iter((1..=3).map(|number| Identity::from_secret(&secret(number))));
    keys.sort_by_key(Identity::peer);
    keys
}

pub(super) fn pins() -> String {
    Vec::from_iter(keys().iter().map(|key| key.peer().to_string())).join(",")
}

/// Writes two logs with these rounds, and returns the position of each record. All have the message of a fixture.
pub(super) fn write_archive(folder: &Path, rounds: impl Iterator<Item = u64> + Clone) -> Vec<Position> {
    let (params, keys) = (RoundParams::DEFAULT, keys());
    let fixture = Source::folder(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/archive-1").as_ref());
    let model = fixture.file(LogId([1; 32]), 0, &params).unwrap().unwrap().entries()[0]
        .open(&params, &Strict)
        .unwrap();
    let (mut writer, mut positions) = (Writer::open(folder, NAME, params).unwrap(), Vec::new());
    for log in [LogId([1; 32]), LogId([2; 32])] {
        let mut previous = Digest::default();
        for round in rounds.clone().map(Round) {
            let servers = keys.iter().map(Identity::peer).collect();
            let signed = SignedRecord::new(Arc::new(Record {
                log,
                round,
                previous,
                servers,
                ..Record::clone(&model.record)
            }));
            let mut note = signed.note();
            note.signatures = keys.iter().map(|key| (key.peer(), note.checkpoint.sign(key))).collect();
            writer.add(Entry::new(&signed.record, &note)).unwrap();
            positions.push(Position::new(log, round, signed.digest));
            previous = signed.digest;
        }
    }
    positions
}

/// Serves `<folder>/archive` with these directives, and logs to `<folder>/access.log`. `None` if nginx is not
/// installed.
pub(super) fn nginx(folder: &Path, directives: &str) -> Option<(Process, SocketAddr)> {
    let program = ["/usr/sbin/nginx", "/usr/bin/nginx"].into_iter().find(|path| Path::new(path).exists());
    let Some(program) = program else {
        leave_out("install nginx");
        return None;
    };
    let address = reserved_address();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path .;"))
        .concat();
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
         http {{
           {temporary}
           log_format short '$request $status $sent_http_content_encoding';
           access_log access.log short;
           limit_req_zone $server_port zone=all:32k rate=4r/s;
           server {{ listen {address}; root archive; {directives} }}
         }}"
    );
    fs::write(folder.join("nginx.conf"), config).unwrap();
    let mut command = Command::new(program);
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder);
    let process = Process::start("nginx", &mut command, &variables([]));
    until("nginx listens", || TcpStream::connect(address).ok());
    Some((process, address))
}
