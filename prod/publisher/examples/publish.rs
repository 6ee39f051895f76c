//! A long-lived publisher: it publishes each line of standard input, and sends cover traffic until Ctrl-C.
//!
//! ```text
//! export ZIPNET_INSTANCE=acme.mixer.mainnet ZIPNET_BOOTSTRAP=<peer>
//! export ZIPNET_SERVERS=<peer>,<peer>,<peer> ZIPNET_MIN_PARTICIPANTS=2
//! cargo run -p zipnet --example publish
//! ```
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a program talks to who runs it")]

use std::error::Error;
use std::process::ExitCode;

use tokio::sync::mpsc;
use zipnet::{Config, Publisher};

#[tokio::main]
async fn main() -> ExitCode {
    let Err(reason) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {reason}");
    ExitCode::FAILURE
}

async fn run() -> Result<(), Box<dyn Error>> {
    let config = Config::from_env()?.on_warning(|warning| eprintln!("warning: {warning}"));
    let publisher = Publisher::connect(config).await?;
    tokio::select! {
        result = publish_lines(&publisher) => result?,
        result = tokio::signal::ctrl_c() => result?,
    }
    Ok(publisher.close().await?)
}

async fn publish_lines(publisher: &Publisher) -> Result<(), Box<dyn Error>> {
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    while let Some(line) = lines.recv().await {
        match publisher.send(line?).await {
            // The next line must not wait for this outcome.
            Ok(receipt) => drop(tokio::spawn(async move { println!("{:?}", receipt.delivery().await) })),
            Err(reason) => eprintln!("failed to {reason}"),
        }
    }
    // Leaving right after the last message would show who wrote it.
    std::future::pending().await
}
