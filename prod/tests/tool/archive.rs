//! `zipnet archive`, and `zipnet tail` with an archive on a web server.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::mpsc;
use std::{fs, thread};

use serde_json::Value;

use crate::support::{
    Ended, Instance, NAME, Node, Process, exchange, reserved_address, until, variables, zipnet,
};

mod hosting;
mod site;

/// Serves a folder. Returns its URL, and the lines of each request.
fn serve(folder: PathBuf) -> (String, mpsc::Receiver<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("it is bound"));
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let request: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let Some(path) = request.first().and_then(|line| line.split(' ').nth(1)) else { continue };
            let found = fs::read(folder.join(path.trim_start_matches('/')));
            let (status, body) = found.map_or(("404 Not Found", Vec::new()), |body| ("200 OK", body));
            let head =
                format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
            sender.send(request).ok();
            stream.write_all(&[head.as_bytes(), &body].concat()).ok();
        }
    });
    (url, requests)
}

fn objects(read: &Ended) -> Vec<Value> {
    read.stdout.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
}

#[test]
fn tail_resumes_from_an_archive_and_fetches_only_whole_files() {
    let mut instance = Instance::start(2, |_| {});
    let (folder, position) = (instance.folder().join("archive"), instance.folder().join("position"));
    let (folder_name, position) = (folder.display().to_string(), position.display().to_string());
    let pins = instance.servers.iter().map(Node::id).collect::<Vec<_>>().join(",");
    let peer = instance.servers[0].peer.clone();
    let reader = ["--instance", NAME, "--bootstrap", &peer, "--servers", &pins, "--listen", "127.0.0.1:0"];
    let tail = |more: &[&str]| zipnet(&[&["tail", "--format", "json"], &reader[..], more].concat());
    let metrics = reserved_address().to_string();
    let archive = [&["archive", &folder_name, "--keep", "30d", "--metrics", &metrics], &reader[..]].concat();
    let mut archiver = Process::of("zipnet", &archive, &variables([]));
    until("the archive has a record", || {
        (fs::read_to_string(folder.join("index")).ok()?.split_whitespace().count() == 8).then_some(())
    });
    // The reader starts no earlier than the archive.
    let first = instance.servers[0].round().to_string();
    let before = objects(tail(&["--resume", &position, "--from", &first, "--count", "3"]).assert_code(0));
    zipnet(&archive).assert_code(1).assert_stderr("another process is writing to it");
    archiver.stop();
    let mut archiver = Process::of("zipnet", &archive, &variables([]));
    archiver.wait_text("resuming after");
    let file = folder.join(before[0]["log"].as_str().unwrap()).join("00000000.partial");
    let size = || fs::metadata(&file).ok().map(|metadata| metadata.len());
    let resumed_at = size();
    until("the archive grows again", || (size() > resumed_at).then_some(()));
    instance.servers[0].wait_rounds(12);
    instance.servers[0].wait_archived(&folder, instance.servers[0].round());
    let page =
        |path| exchange(&mut TcpStream::connect(&metrics).ok()?, path).filter(|(status, _)| *status == 200);
    until("the archive is ready", || page("/readyz"));
    let (_, text) = page("/metrics").unwrap();
    assert!(
        text.contains("\nzipnet_archive_gaps_total 0\n") && !text.contains("\nzipnet_archive_round 0\n"),
        "{text}"
    );

    // The servers keep only eight records.
    instance.aggregator.process_mut().kill();
    let plain = objects(tail(&["--from", "r1", "--count", "1", "--archive-wait", "1s"]).assert_code(1));
    assert!(plain.iter().all(|line| line["round"].is_u64()), "without the new flags, every line is a record");
    let gap = objects(
        tail(&["--from", "r1", "--count", "1", "--archive", "/no/such/archive", "--archive-wait", "1s"])
            .assert_code(1),
    );
    assert_eq!((&gap[0]["gap"]["from"], &gap[0]["gap"]["oldest"]), (&1.into(), &gap[1]["round"]));

    let (url, requests) = serve(folder);
    let wrong = format!("{url}wrong");
    let read = tail(&["--resume", &position, "--count", "12", "--archive", &wrong, "--archive", &url]);
    read.assert_code(0).assert_stderr(&format!("warning: archive {wrong}: it has no index"));
    let mut records = [before, objects(&read)].concat();
    records.dedup_by_key(|record| record["digest"].clone());
    assert_eq!(records.len(), 15);
    assert!(records.array_windows().all(|[one, next]| next["previous"] == one["digest"]), "{records:?}");

    let requests: Vec<_> = requests.try_iter().collect();
    assert!(requests.iter().flatten().all(|line| !line.to_lowercase().starts_with("range:")), "{requests:?}");
    let names = ["/index", "/00000000.records", "/00000000.partial"].map(|name| format!("{name} HTTP/1.1"));
    assert!(requests.iter().all(|lines| names.iter().any(|name| lines[0].ends_with(name))), "{requests:?}");
    assert!(requests.iter().any(|lines| lines[0].ends_with(&names[2])), "{requests:?}");
    archiver.stop();
}

#[test]
fn an_archive_with_only_old_records_is_not_ready() {
    let mut instance = Instance::start(2, |_| {});
    instance.clients.iter_mut().for_each(Node::stop);
    until("a stall", || instance.servers[0].page("/readyz").filter(|(code, _)| *code == 503));

    let folder = instance.folder().join("archive").display().to_string();
    let metrics = reserved_address().to_string();
    let reader = ["--instance", NAME, "--bootstrap", &instance.servers[0].peer, "--listen", "127.0.0.1:0"];
    let archive = [&["archive", &folder, "--metrics", &metrics], &reader[..]].concat();
    let _archiver = Process::of("zipnet", &archive, &crate::support::for_tests());

    let page = |path| exchange(&mut TcpStream::connect(&metrics).ok()?, path);
    until("a stored record", || {
        let (_, metrics) = page("/metrics")?;
        let (code, text) = page("/readyz?verbose")?;
        assert!(code == 503 && text.contains("cause: "), "{code} {text}");
        (!metrics.contains("\nzipnet_archive_records_total 0\n")).then_some(())
    });
}
