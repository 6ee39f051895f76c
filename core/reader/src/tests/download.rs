//! Downloads from an aggregator that cannot or will not supply a file.

use core::pin::pin;

use futures_util::StreamExt as _;
use zipnet_link::connection::download::Chunk;
use zipnet_link::control::{Control, Downloaded, control};

use super::*;

const LIMITS: Limits = Limits { bytes: 10, time: Duration::from_secs(3) };

#[test]
fn a_failed_download_names_its_cause() {
    let endless = |len| Some(Chunk::Content { bytes: vec![0; len].into(), is_last: false });

    for (name, answer, cause) in [
        (layout::INDEX, Some(Chunk::NotFound), "it keeps no history"),
        ("other", Some(Chunk::NotFound), "no such file"),
        ("other", Some(Chunk::Unavailable), "it does not answer, or cannot read its disk"),
        ("other", endless(6), "it exceeds 10 bytes"),
        ("other", endless(1), "it is too slow"),
        ("other", None, "the node has stopped"),
    ] {
        assert_eq!(failure(name, answer.as_ref()).to_string(), cause);
    }
}

/// How a download fails through a node that gives this answer to every request after a second, or none.
fn failure(name: &str, answer: Option<&Chunk>) -> FetchError {
    let (handle, mut controls) = control();
    let mut downloader = Downloader::new(handle);
    let mut fetching = pin!(downloader.fetch(name, LIMITS));

    loop {
        if let Some(result) = fetching.as_mut().now_or_never() {
            return result.unwrap_err();
        }

        let Some(Some(Control::Download { reply, .. })) = controls.requests().next().now_or_never() else {
            panic!("it waits without a request")
        };
        if let Some(chunk) = answer {
            reply.send(Downloaded { chunk: chunk.clone(), took: Duration::from_secs(1) }).unwrap();
        }
    }
}
