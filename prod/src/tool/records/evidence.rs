//! `zipnet evidence`: equivocation proofs, which show offline that a server signed two records for one round.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use zipnet::{Contradiction, Digest, LogId, PeerId, RecordSignature, Round, Tree};
use zipnet_core::crypto::key::Signature;
use zipnet_facts::pasted;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::terminal;

use crate::files;

/// The value of the field `format`.
const FORMAT: &str = "zipnet evidence 1";
const _: () = assert!(zipnet_facts::formats::EVIDENCE.is_named_by(FORMAT.as_bytes()));

/// The size limit for a file. A valid one has less than a kilobyte.
const BYTES_MAX: u64 = 64 << 10;

/// One server's signatures on two records of one round.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    format: String,
    log: String,
    round: u64,
    server: String,
    signed: [Signed; 2],
}

/// A record's digest and message tree, with the server's signature on them.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Signed {
    record: String,
    messages: Tree,
    signature: String,
}

impl From<&Contradiction> for File {
    fn from(pair: &Contradiction) -> Self {
        let signed = |it: &RecordSignature| Signed {
            record: it.record.to_string(),
            messages: it.messages,
            signature: hex::encode(it.signature.0),
        };
        Self {
            format: FORMAT.to_owned(),
            log: pair.one.log.to_string(),
            round: pair.one.round.0,
            server: pair.server().to_string(),
            signed: [signed(&pair.one), signed(&pair.other)],
        }
    }
}

impl File {
    fn contradiction(&self) -> Result<Contradiction, CliError> {
        if self.format != FORMAT {
            bail!("it is not in the format {FORMAT:?}");
        }
        let (log, server) = (LogId(digits(&self.log)?), PeerId(digits(&self.server)?));
        let signature = |it: &Signed| {
            let (record, signature) = (Digest(digits(&it.record)?), Signature(digits(&it.signature)?));
            Ok::<_, CliError>(RecordSignature {
                log,
                round: Round(self.round),
                record,
                messages: it.messages,
                server,
                signature,
            })
        };
        let [one, other] = &self.signed;
        Ok(Contradiction { one: signature(one)?, other: signature(other)? })
    }
}

/// Parses exactly `N` bytes from hexadecimal digits.
fn digits<const N: usize>(text: &str) -> Result<[u8; N], CliError> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes)
        .map_err(|_| format!("{text:?} is not {} hexadecimal digits", 2 * N))?;
    Ok(bytes)
}

/// Writes a proof into the folder, and returns its path.
///
/// # Errors
/// If the folder or the file cannot be written.
pub(super) fn write(folder: &Path, pair: &Contradiction) -> Result<PathBuf, CliError> {
    let RecordSignature { log, round, server, .. } = pair.one;
    let path = folder.join(format!("evidence-{}-{round}-{}.json", log.short(), server.short()));
    let failed = || format!("failed to write evidence to {}", path.display());
    std::fs::create_dir_all(folder).with_context(failed)?;
    let mut text = serde_json::to_string_pretty(&File::from(pair)).with_context(failed)?;
    text.push('\n');
    files::replace(&path, text.as_bytes()).with_context(failed)?;
    Ok(path)
}

/// Check a proof that a server signed conflicting records.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Verify(Arguments),
}

/// Check whether a file proves that a server signed two different records for one round; works offline.
#[derive(clap::Args)]
#[command(after_help = "Exit codes: 0 the evidence is valid, 1 it is not, 2 invalid arguments.")]
pub(crate) struct Arguments {
    /// File written by zipnet tail --evidence.
    file: PathBuf,
}

/// # Errors
/// If the file is not a valid proof.
pub(crate) fn run(Command::Verify(Arguments { file: path }): &Command) -> Outcome {
    let pair = read(path).with_context(|| format!("{} is not valid evidence", path.display()))?;
    terminal::to_stdout(&sentence(&pair));
    Ok(0)
}

fn sentence(pair: &Contradiction) -> String {
    let Contradiction { one, other } = pair;
    let record =
        |it: &RecordSignature| format!("{}, messages {} {}", it.record, it.messages.size, it.messages.root);
    format!(
        "server {} has signed two records of {} in log {}:\n    {}\n    {}\n",
        one.server,
        one.round,
        one.log,
        record(one),
        record(other)
    )
}

fn read(path: &Path) -> Result<Contradiction, CliError> {
    let text = pasted::plain(&zipnet_reports_format::input::text(path, BYTES_MAX)?);
    let file: File = serde_json::from_str(&text).map_err(|reason| files::json_mistake(&reason))?;
    let pair = file.contradiction()?;
    pair.verify()?;
    Ok(pair)
}

#[cfg(test)]
mod tests {
    use zipnet::NodeSecret;
    use zipnet_core::crypto::key::Identity;

    use super::*;

    fn pair() -> Contradiction {
        let server = Identity::from_secret(&NodeSecret::from_bytes([1; 32]));
        let signed = |record| {
            let mut signed = RecordSignature {
                log: LogId([2; 32]),
                round: Round(7),
                record: Digest([record; 32]),
                messages: Tree::default(),
                server: server.peer(),
                signature: Signature::default(),
            };
            signed.signature = signed.checkpoint().sign(&server);
            signed
        };
        Contradiction { one: signed(3), other: signed(4) }
    }

    #[test]
    fn an_evidence_file_convicts_only_the_server_that_it_names() {
        let folder = tempfile::tempdir().unwrap();
        let pair = pair();
        let path = write(&folder.path().join("new"), &pair).unwrap();
        assert_eq!(
            path.file_name().unwrap(),
            format!("evidence-0202020202-r7-{}.json", pair.server().short()).as_str()
        );
        assert_eq!(read(&path), Ok(pair));
        assert!(
            sentence(&pair).starts_with(&format!("server {} has signed two records of r7", pair.server()))
        );
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(write(&folder.path().join("new"), &pair).unwrap(), path);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        std::fs::write(&path, text.replace(' ', "\u{a0}")).unwrap();
        assert_eq!(read(&path), Ok(pair));
        let digit = |c: char| c.is_ascii_hexdigit();
        let long = text.split(|c| !digit(c)).filter(|word| word.len() >= 64).map(str::to_owned);
        for word in long.collect::<std::collections::BTreeSet<_>>() {
            let last = if word.ends_with('0') { "1" } else { "0" };
            let other = text.replace(&word, &format!("{}{last}", &word[..word.len() - 1]));
            std::fs::write(&path, other).unwrap();
            read(&path).expect_err(&word);
        }
        let same = File::from(&Contradiction { other: pair.one, ..pair });
        let changes = [
            text.replace("\"round\": 7", "\"round\": 8"),
            text.replace("evidence 1", "evidence 2"),
            text.replace("\"round\"", "\"more\": 1,\n  \"round\""),
            serde_json::to_string(&same).unwrap(),
            text[..text.len() - 3].to_owned(),
            String::new(),
            "0".repeat(100_000),
        ];
        for change in changes {
            assert_ne!(change, text);
            std::fs::write(&path, &change).unwrap();
            read(&path).expect_err(&change);
        }
        read(&folder.path().join("none")).expect_err("there is none");
    }
}
