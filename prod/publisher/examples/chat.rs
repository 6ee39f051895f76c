//! An anonymous chat. It runs until Ctrl-C, because leaving early would reveal an author.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a terminal program")]

use std::{env, io};
use zipnet::{Config, Outcome, Publisher, Reader};

#[tokio::main]
async fn main() -> std::process::ExitCode {
    chat().await.inspect_err(|error| eprintln!("error: {error}")).map_or(1, |()| 0).into()
}

async fn chat() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = env::args().skip(1).collect::<Vec<_>>();
    arguments.first().ok_or("usage: chat DESCRIPTOR [SECRET_FILE]")?;
    let variables = ["ZIPNET_DESCRIPTOR", "ZIPNET_SECRET_FILE"].map(String::from).into_iter().zip(arguments);
    let config = Config::from_variables(&variables.collect())?.on_warning(|it| eprintln!("warning: {it}"));
    let publisher = std::sync::Arc::new(Publisher::connect(config.clone()).await?);
    let mut reader = Reader::connect(config).await?;
    let (writer, runtime) = (publisher.clone(), tokio::runtime::Handle::current());
    std::thread::spawn(move || {
        for line in io::BufRead::split(io::stdin().lock(), b'\n').map_while(Result::ok) {
            match runtime.block_on(writer.send(line.trim_ascii_end())) {
                Ok(receipt) => drop(runtime.spawn(report(receipt))),
                Err(error) => eprintln!("failed to {error}"),
            }
        }
    });
    while let Some(item) = reader.next().await {
        let broadcast = item.inspect_err(|doubt| eprintln!("doubt: {doubt}"));
        for message in broadcast.iter().flat_map(|it| &it.messages) {
            println!("{:?}", String::from_utf8_lossy(message.trimmed())); // Escapes control characters.
        }
    }
    reader.close().await?;
    Ok(())
}

async fn report(receipt: zipnet::Receipt) {
    match receipt.await.outcome {
        Outcome::Landed => {}
        outcome => eprintln!("outcome: {}", outcome.name()),
    }
}
