//! Archives behind nginx and proxies, and the commands that need no running instance.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;
use std::{fs, thread};

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;
use zipnet::Position;
use zipnet_core::archive::HEADER;
use zipnet_link::config::ProxyChoice;
use zipnet_reader::layout::{SEALED, file_name};
use zipnet_reader::{FetchError, Limits};
use zipnet_transport::archive::Source;

use super::objects;
use super::site::{nginx, pins, write_archive};
use crate::support::{
    Ended, Instance, NAME, Process, command, concurrently, own_host, run, size, until, until_fits, variables,
    zipnet,
};

/// Each log has a sealed and a partial file.
fn small_archive() -> (TempDir, Vec<Position>) {
    let scratch = tempfile::tempdir().unwrap();
    let positions = write_archive(&scratch.path().join("archive"), 1023..=1026);
    (scratch, positions)
}

fn name(folder: &Path, file: &str) -> String {
    folder.join(file).display().to_string()
}

fn offline<'a>(pins: &'a str, archive: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    [
        &["tail", "--offline", "--format=json", "--instance", NAME, "--servers", pins, "--archive", archive],
        more,
    ]
    .concat()
}

fn position(record: &Value) -> Option<Position> {
    format!("{}:{}:{}", record["log"].as_str()?, record["round"], record["digest"].as_str()?).parse().ok()
}

fn positions(read: &Ended) -> Vec<Position> {
    objects(read).iter().filter_map(position).collect()
}

fn saved(file: &str) -> Position {
    fs::read_to_string(file).unwrap().parse().unwrap()
}

#[test]
fn ordinary_web_hosting_works_and_no_token_is_printed() {
    let cases = [
        ("limit_req zone=all;", "HOST", " 503 "),
        ("limit_req zone=all; limit_req_status 429; add_header Retry-After 1 always;", "HOST", " 429 "),
        ("gzip on; gzip_types *;", "HOST", " 200 gzip"),
        ("limit_req zone=all; if ($arg_sig != token) { return 403; }", "HOST/?sig=token", "/index?sig=token"),
        ("if ($http_authorization != 'Basic dTp0b2tlbkA=') { return 401; }", "u:token%40@HOST", " 200 "),
        ("rewrite ^/moved(.*) $1 redirect;", "HOST/moved/", " 302 "),
        (
            "absolute_redirect off; location ~ ^/old/(index)$ { return 302 ../$1; } rewrite ^/old(/.*/.*) $1;",
            "HOST/old",
            " 302 ",
        ),
        ("limit_rate 500;", "HOST", " 200 "),
        (
            "try_files $uri @page; location @page { return 200 '<html>'; }",
            "HOST",
            "00000000.records HTTP/1.1 200",
        ),
    ];
    concurrently(cases, |(directives, url, logged)| {
        let (scratch, all) = small_archive();
        let first = scratch.path().join(format!("archive/{}/00000000.records", all[0].parts().0));
        fs::rename(&first, first.with_extension("partial")).unwrap();
        let Some((_nginx, address)) = nginx(scratch.path(), directives) else { return };
        let url = format!("http://{}", url.replace("HOST", &address.to_string()));
        let read_and_log = || {
            let read = zipnet(&offline(&pins(), &url, &[]));
            assert_eq!(positions(read.assert_code(0)), all, "{directives}");
            assert!(!read.stderr.contains("token"), "{}", read.stderr);
            fs::read_to_string(scratch.path().join("access.log")).unwrap()
        };
        // A slow reader stays below the rate limit, and nginx logs a request only after it has answered.
        until_fits(directives, read_and_log, |log| log.contains(logged));
    });
}

#[test]
fn a_download_that_trickles_ends_at_its_time_limit() {
    let (scratch, all) = small_archive();
    let Some((_nginx, address)) = nginx(scratch.path(), "limit_rate 20;") else { return };
    let (name, time) = (file_name(all[0].parts().0, 0, SEALED), Duration::from_secs(2));
    let fetched = Source::new(&format!("http://{address}"), &ProxyChoice::Direct)
        .fetch(&name, Limits { bytes: u64::MAX, time });
    assert!(matches!(fetched, Err(FetchError::Unavailable { .. })), "{fetched:?}");
}

#[test]
fn a_proxy_is_used_and_never_bypassed() {
    let ((scratch, all), pins) = (small_archive(), pins());
    let directives = "rewrite ^/moved(.*) http://exempt.invalid$1 redirect; location /closed { return 407; }";
    let Some((_nginx, address)) = nginx(scratch.path(), directives) else { return };
    let read = |url: &str, variable, proxy: String| {
        run("zipnet", &offline(&pins, url, &["--archive-wait=1s"]), &variables([(variable, &proxy)]))
    };
    let log = || fs::read_to_string(scratch.path().join("access.log")).unwrap();
    let socks = TcpListener::bind((own_host(), 0)).unwrap();
    let socks_address = socks.local_addr().unwrap();
    read(&format!("http://{address}"), "ALL_PROXY", format!("gopher://{socks_address}"))
        .assert_code(78)
        .assert_stderr("ALL_PROXY is invalid");
    read(&format!("http://{address}"), "http_proxy", format!("gopher://{socks_address}"))
        .assert_code(1)
        .assert_stderr("is invalid");
    assert_eq!(log(), "");

    // nginx serves a request in absolute form itself, and no resolver knows this host.
    assert_eq!(positions(&read("http://archive.invalid", "http_proxy", address.to_string())), all);
    assert!(log().starts_with("GET http://archive.invalid/index "), "{}", log());
    // No variable names a proxy for the target of this redirect, and only the proxy can reach it.
    let exempt = variables([("http_proxy", &address.to_string()), ("no_proxy", "exempt.invalid")]);
    let moved =
        run("zipnet", &offline(&pins, "http://archive.invalid/moved", &["--archive-wait=1s"]), &exempt);
    assert_eq!(positions(&moved), all);
    read("http://archive.invalid/closed", "http_proxy", address.to_string())
        .assert_code(1)
        .assert_stderr(&format!("the proxy {address} answered 407"));
    thread::spawn(move || {
        for mut client in socks.incoming().flatten() {
            for reply in [&[5, 0][..], &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]] {
                assert!(client.read(&mut [0; 512]).unwrap() > 0);
                client.write_all(reply).unwrap();
            }
            let server = TcpStream::connect(address).unwrap();
            for (mut from, mut to) in
                [(client.try_clone().unwrap(), server.try_clone().unwrap()), (server, client)]
            {
                thread::spawn(move || io::copy(&mut from, &mut to));
            }
        }
    });
    assert_eq!(
        positions(&read("http://archive.invalid", "ALL_PROXY", format!("socks5h://{socks_address}"))),
        all
    );
}

#[test]
fn an_archive_is_listed_verified_and_reindexed_and_a_reader_can_stop_at_its_gap() {
    let ((scratch, all), pins) = (small_archive(), pins());
    let (folder, at) = (name(scratch.path(), "archive"), name(scratch.path(), "at"));
    let archive = |task| zipnet(&["archive", &folder, task, "--instance", NAME, "--servers", &pins]);
    let ends = format!("{}\n{}\n", all[3], all[7]);
    assert_eq!(zipnet(&["archive", &folder, "--list"]).assert_code(0).stdout, ends);
    archive("--verify")
        .assert_code(0)
        .assert_stdout("log 0202020202  r1023 to r1026  4 confirmed, 0 provisional");

    let last = scratch.path().join(format!("archive/{}/00000001.partial", all[4].parts().0));
    let intact = fs::read(&last).unwrap();
    let mut flipped = intact.clone();
    flipped[HEADER.len() + 2] ^= 1;
    fs::write(&last, flipped).unwrap();
    archive("--verify").assert_code(1).assert_stderr("00000001.partial: it is damaged");
    fs::write(&last, intact).unwrap();

    let index = scratch.path().join("archive/index");
    fs::write(
        &index,
        fs::read_to_string(&index).unwrap().replace(&format!("{} 0 1\n", all[0].parts().0), ""),
    )
    .unwrap();
    archive("--verify").assert_code(1).assert_stderr("it lacks log 0101010101");
    assert_eq!(archive("--reindex").assert_code(0).stdout, ends);

    let lost = scratch.path().join(format!("archive/{}/00000000.records", all[4].parts().0));
    fs::rename(&lost, scratch.path().join("lost")).unwrap();
    archive("--verify")
        .assert_code(1)
        .assert_stderr("the records of r1 to r1024 are missing in log 0202020202");
    let resume = || zipnet(&offline(&pins, &folder, &["--resume", &at, "--stop-at-gap"]));
    assert_eq!((positions(resume().assert_code(1)), saved(&at)), (all[..4].to_vec(), all[3]));
    fs::rename(scratch.path().join("lost"), lost).unwrap();
    assert_eq!(positions(resume().assert_code(0)), all[4..]);
    assert_eq!(saved(&format!("{at}.logs")), all[3]);

    let (newer, _) = small_archive();
    let only_second = format!("zipnet archive 1\ninstance {NAME}\n{} 0 1\n", all[4].parts().0);
    fs::write(newer.path().join("archive/index"), only_second).unwrap();
    assert_eq!(
        positions(&zipnet(&offline(&pins, &name(newer.path(), "archive"), &["--archive", &folder]))),
        all
    );

    fs::write(scratch.path().join(format!("archive/{}/00000001.partial", all[0].parts().0)), "").unwrap();
    archive("--list").assert_code(1).assert_stderr("log 0101010101 may end later");
}

#[test]
fn a_position_does_not_pass_what_is_still_in_the_pipe() {
    let ((scratch, all), pins) = (small_archive(), pins());
    let (folder, at) = (name(scratch.path(), "archive"), name(scratch.path(), "at"));
    let mut tail = command("zipnet", &variables([]));
    let mut tail =
        tail.args(offline(&pins, &folder, &["--resume", &at])).stdout(Stdio::piped()).spawn().unwrap();
    let mut pipe = tail.stdout.take().unwrap();
    read_lines(&mut pipe, 1);
    tail.wait().unwrap();
    assert_eq!(saved(&at), all[0]);
}

#[test]
fn rounds_left_unread_in_a_socket_are_repeated() {
    for closes_first in [false, true] {
        let (scratch, all) = small_archive();
        let (mut socket, output) = UnixStream::pair().unwrap();
        let mut tail = resume_into(scratch.path(), output.into());
        read_lines(&mut socket, 3);
        if closes_first {
            drop(socket);
        }
        tail.wait().unwrap();

        let [folder, at] = ["archive", "at"].map(|file| name(scratch.path(), file));
        let next_run = positions(&zipnet(&offline(&pins(), &folder, &["--resume", &at])));
        assert!(next_run.ends_with(&all[3..]), "closes first: {closes_first}, {next_run:?}");
    }
}

#[test]
fn rounds_read_from_a_socket_are_saved() {
    let (scratch, all) = small_archive();
    let (mut socket, output) = UnixStream::pair().unwrap();
    let tail = resume_into(scratch.path(), output.into());
    read_lines(&mut socket, all.len());
    drop(socket);

    let stderr = String::from_utf8(tail.wait_with_output().unwrap().stderr).unwrap();
    assert!(!stderr.contains("cannot tell"), "{stderr}");
    assert_eq!(Some(&saved(&name(scratch.path(), "at"))), all.last());
}

#[test]
fn resuming_into_a_network_socket_or_a_terminal_warns() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let terminal = nix::pty::openpty(None, None).unwrap();
    let mut screen = fs::File::from(terminal.master);
    thread::spawn(move || io::copy(&mut screen, &mut io::sink()));

    for output in [socket.into(), terminal.slave] {
        let (scratch, all) = small_archive();
        let tail = resume_into(scratch.path(), output);

        let stderr = String::from_utf8(tail.wait_with_output().unwrap().stderr).unwrap();
        assert!(stderr.contains("warning: the system cannot tell what has been read"), "{stderr}");
        assert_eq!(Some(&saved(&name(scratch.path(), "at"))), all.last());
    }
}

/// Starts to print the archive in `scratch`, with the position in its file `at`.
fn resume_into(scratch: &Path, output: OwnedFd) -> Child {
    let [folder, at] = ["archive", "at"].map(|file| name(scratch, file));
    let mut tail = command("zipnet", &variables([]));
    tail.args(offline(&pins(), &folder, &["--resume", &at]));
    tail.stdout(output).stderr(Stdio::piped()).spawn().unwrap()
}

/// Reads this many lines, and no byte more.
fn read_lines(from: &mut impl io::Read, count: usize) {
    for _ in 0..count {
        let mut byte = [0];
        while byte != *b"\n" {
            from.read_exact(&mut byte).unwrap();
        }
    }
}

/// `.ci/nightly` runs it with 100,000 rounds.
#[test]
fn a_reader_that_is_killed_ten_times_misses_nothing_of_a_throttled_and_stale_archive() {
    let rounds = size(900..=1_100, 1..=1_100, 1..=50_000);
    let (scratch, pins) = (tempfile::tempdir().unwrap(), pins());
    let [folder, at, out] = ["archive", "at", "out"].map(|file| name(scratch.path(), file));
    let all = write_archive(Path::new(&folder), rounds);
    let throttled = "limit_req zone=all; limit_req_status 429; limit_rate 2m;";
    let Some((_nginx, address)) = nginx(scratch.path(), throttled) else { return };
    let (instance, url) = (Instance::start(2, |_| {}), format!("http://{address}"));
    let reader = [
        "--instance",
        NAME,
        "--bootstrap",
        &instance.servers[0].peer,
        "--servers",
        &pins,
        "--listen=127.0.0.1:0",
    ];
    let current = name(scratch.path(), "current");
    let _archiver =
        Process::of("zipnet", &[&["archive", &current, "--from=r1"], &reader[..]].concat(), &variables([]));
    let arguments = [&["tail", "--format=json", "--resume", &at, "--archive", &url], &reader[..]].concat();
    fs::write(&at, all[0].to_string()).unwrap();
    let mut peaks = Vec::new();
    // The last run reads half of the backlog, so that growing memory would show.
    for target in (1..=9).map(|kill| all.len() * kill / 18).chain([all.len() - 1]) {
        let output = fs::OpenOptions::new().create(true).append(true).open(&out).unwrap();
        let mut tail = command("zipnet", &variables([]))
            .args(&arguments)
            .stdout(output)
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        while saved(&at).parts() < all[target].parts() {
            let before = saved(&at);
            until("the reader advances", || {
                (saved(&at) != before || before == all[all.len() - 1]).then_some(())
            });
        }
        let status = fs::read_to_string(format!("/proc/{}/status", tail.id())).unwrap();
        peaks.extend(
            status
                .split("VmHWM:")
                .nth(1)
                .and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok()),
        );
        tail.kill().unwrap();
        tail.wait().unwrap();
    }
    writeln!(io::stderr(), "peak memory of each run, in KiB: {peaks:?}").unwrap();
    // Live records wait in memory meanwhile.
    assert!(peaks[9] < peaks[0] + (32 << 10), "{peaks:?}");
    let lines = fs::read_to_string(&out).unwrap();
    let mut read =
        Vec::from_iter(lines.lines().map(|line| position(&serde_json::from_str(line).unwrap()).unwrap()));
    assert!(read.len() < all.len() + 10, "each kill repeats at most one round");
    read.dedup();
    assert!(read == all[1..], "{} of {} rounds", read.len(), all.len() - 1);

    // The served copy does not have the live log yet.
    let waiting = || {
        let tail = Process::of("zipnet", &arguments, &variables([]));
        tail.wait_text("it lags");
        tail
    };
    let mut tail = waiting();
    zipnet(&arguments).assert_code(1).assert_stderr("another reader is using the position");
    tail.signal(Signal::SIGTERM);
    tail.assert_exits(1);
    let tail = waiting();
    let index = |folder: &str| fs::read_to_string(Path::new(folder).join("index")).unwrap_or_default();
    let live = until("the archiver lists the live log", || index(&current).lines().nth(2).map(str::to_owned));
    std::os::unix::fs::symlink(Path::new(&current).join(&live[..64]), Path::new(&folder).join(&live[..64]))
        .unwrap();
    fs::write(Path::new(&folder).join("index"), index(&folder) + &live).unwrap();
    until("the reader reaches the live log", || {
        saved(&at).to_string().starts_with(&live[..64]).then_some(())
    });
    assert!(!tail.tail().contains("missing"), "{}", tail.tail());
}
