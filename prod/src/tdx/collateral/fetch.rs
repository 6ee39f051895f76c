//! `zipnet-tdx collateral fetch`: downloads collateral, verifies it, and replaces files with it.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ArgGroup;
use zipnet_flags::digits;
use zipnet_input::Replacement;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::{flags, terminal};
use zipnet_tdx::collateral::{Collateral, PckCa, Validity, Verified};
use zipnet_tdx::measurement::Fmspc;
use zipnet_tdx::verifier::{Verifier, platform_of};
use zipnet_transport::attestation::is_early;

use self::http::Client;
use self::pcs::{Request, Service};
use crate::tdx::arguments::At;
use crate::tdx::input::{read_collateral, read_quote};

mod http;
mod pcs;

/// Download collateral from Intel's service (PCS) or a cache of it (PCCS), verify it, and write each file
/// atomically, unless the download is older than what the file holds.
#[derive(clap::Args)]
#[command(
    group = ArgGroup::new("platform").args(["fmspc", "quote", "refresh"]).required(true),
    after_help = "A file is replaced only by valid collateral that is not older. Otherwise it is kept, and the \
        exit code is 1. HTTPS_PROXY and NO_PROXY are honored."
)]
pub(super) struct Arguments {
    /// Platform type: 12 hexadecimal digits.
    #[arg(long, value_name = "HEX", value_parser = digits::parse::<Fmspc>, requires = "to")]
    fmspc: Option<Fmspc>,
    /// CA that issues the platform's PCK certificates [default: platform]
    #[arg(
        long,
        value_parser = [PckCa::Platform.name(), PckCa::Processor.name()],
        conflicts_with_all = ["quote", "refresh"]
    )]
    ca: Option<String>,
    /// Take FMSPC and CA from this quote.
    #[arg(long, value_name = "FILE", requires = "to")]
    quote: Option<PathBuf>,
    /// Fetch every *.json of this folder again, early*.json as early.
    #[arg(long, value_name = "FOLDER", conflicts_with = "to")]
    refresh: Option<PathBuf>,
    /// File to write, or a folder for [early-]FMSPC.json.
    #[arg(long, value_name = "PATH")]
    to: Option<PathBuf>,
    /// Fetch the early collateral (update=early).
    #[arg(long)]
    early: bool,
    /// Address of Intel's PCS or of a PCCS.
    #[arg(long, value_name = "URL", value_parser = http::url, default_value = pcs::INTEL)]
    from: String,
    /// Address of the root CA's CRL [default: the PCCS's, or Intel's for Intel's PCS]
    #[arg(long, value_name = "URL", value_parser = http::url)]
    root_crl: Option<String>,
    /// Trust these CA certificates (PEM) instead of the system's.
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Accept any TLS certificate, such as a PCCS's self-signed one; collateral is still verified.
    #[arg(long, conflicts_with = "tls_ca")]
    tls_insecure: bool,
    /// Time limit for each request.
    #[arg(long, value_name = "TIME", value_parser = flags::duration, default_value = "30s")]
    timeout: Duration,
    #[command(flatten)]
    at: At,
}

/// Fetches one file, or all files of a folder. A failure for one file does not stop the others.
///
/// # Errors
/// If the quote, the folder or the CA certificates cannot be read.
pub(super) fn run(arguments: &Arguments) -> Outcome {
    let early = arguments.early;
    let files = match &arguments.refresh {
        Some(folder) => files_of(folder, early)?,
        None => {
            let request = request(arguments, early)?;
            let to = arguments.to.as_ref().expect("clap requires it without --refresh");
            vec![(target(to, request), Ok(request))]
        }
    };

    let client = Client::new(arguments.tls_ca.as_deref(), arguments.tls_insecure, arguments.timeout)?;
    let service = Service::new(client, &arguments.from, arguments.root_crl.clone());
    let (mut downloads, mut code) = (BTreeMap::new(), 0);
    for (path, request) in files {
        let updated = request.and_then(|request| {
            let download = downloads.entry(request).or_insert_with(|| download(&service, request, arguments));
            let (text, collateral) = download.as_ref().map_err(ToString::to_string)?;
            let outcome = update(&path, text, collateral)?;
            let (name, number) = (path.display(), collateral.evaluation_number());
            terminal::to_stdout(&format!("{name}: {outcome}, evaluation number {number}\n"));
            if request.early && !is_early(&path) {
                terminal::to_stderr(&format!(
                    "warning: nodes enforce {name}, because it is not named early*"
                ));
            }
            if collateral.standing(arguments.at.time()) == Validity::Soon {
                terminal::to_stderr(&format!("warning: {name} expires soon: see `zipnet-tdx collateral`"));
            }
            Ok(())
        });
        if let Err(reason) = updated {
            terminal::to_stderr(&format!("error: {} was not updated: {reason}", path.display()));
            code = 1;
        }
    }
    Ok(code)
}

fn request(arguments: &Arguments, early: bool) -> Result<Request, CliError> {
    let (fmspc, ca) = match &arguments.quote {
        Some(path) => platform_of(&read_quote(path)?).context(path.display())?,
        None => {
            let is_processor = arguments.ca.as_ref().is_some_and(|ca| ca == PckCa::Processor.name());
            let ca = if is_processor { PckCa::Processor } else { PckCa::Platform };
            (arguments.fmspc.expect("its group is required"), ca)
        }
    };
    Ok(Request { fmspc, ca, early })
}

/// The file that `--to` names. A path that does not exist is a folder unless it has an extension.
fn target(to: &Path, request: Request) -> PathBuf {
    let is_new_folder = !to.exists() && (to.extension().is_none() || to.to_string_lossy().ends_with('/'));
    if !to.is_dir() && !is_new_folder {
        return to.to_owned();
    }
    to.join(format!("{}{}.json", if request.early { "early-" } else { "" }, request.fmspc))
}

/// A file, and the request that fetches it or the reason why there is none.
type Job = (PathBuf, Result<Request, CliError>);

/// The files of a folder that nodes read.
fn files_of(folder: &Path, early: bool) -> Result<Vec<Job>, CliError> {
    let mut paths = fs::read_dir(folder)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>())
        .path_context("failed to read", folder)?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    if paths.is_empty() {
        bail!("{} has no *.json: fetch with --quote or --fmspc first", folder.display());
    }
    paths.sort();
    let job = |path: PathBuf| {
        let request = existing(&path).and_then(|old| {
            let old = old.ok_or("it is empty: fetch it with --quote or --fmspc")?;
            let ca = old.ca().unwrap_or(PckCa::Platform);
            Ok(Request { fmspc: old.fmspc(), ca, early: early || is_early(&path) })
        });
        (path, request)
    };
    Ok(paths.into_iter().map(job).collect())
}

/// The collateral in a file, or `None` if the file is missing or empty.
fn existing(path: &Path) -> Result<Option<Collateral>, CliError> {
    match fs::metadata(path) {
        Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
        Ok(file) if !file.is_file() => Err("it is not a regular file".into()),
        Ok(file) if file.len() == 0 => Ok(None),
        _ => read_collateral(path).map(Some).advice("move that file away"),
    }
}

/// Downloads collateral, and checks that it is genuine, valid now, and what was requested.
fn download(
    service: &Service,
    request: Request,
    arguments: &Arguments,
) -> Result<(String, Verified), CliError> {
    let text = service.collateral(request)?;
    let collateral = Collateral::from_json(&text).failed_to()?;
    let collateral = Verifier::intel()
        .verify_collateral(collateral)
        // The clock is read after the download, because Intel may sign while it answers.
        .and_then(|verified| verified.check_dates(arguments.at.time()).map(|()| verified))
        .context("the download is refused")?;
    if (collateral.fmspc(), collateral.ca()) != (request.fmspc, Some(request.ca)) {
        let (fmspc, ca) = (collateral.fmspc(), collateral.ca().map_or("unknown", PckCa::name));
        bail!("the download is for another platform: FMSPC {fmspc}, {ca} CA");
    }
    Ok((text, collateral))
}

/// Puts `new` into the file unless that would lose genuine collateral. Returns what was done.
fn update(path: &Path, text: &str, new: &Verified) -> Result<&'static str, CliError> {
    // The dates of a forged file mean nothing, so it is simply replaced.
    if let Some(old) = existing(path)?.and_then(|old| Verifier::intel().verify_collateral(old).ok()) {
        check_successor(&old, new)?;
        if fs::read(path).is_ok_and(|bytes| bytes == text.as_bytes()) {
            return Ok("unchanged");
        }
    }
    replace(path, text).context("failed to write it")?;
    Ok("written")
}

fn check_successor(old: &Collateral, new: &Collateral) -> Result<(), CliError> {
    if old.fmspc() != new.fmspc() {
        bail!("it is for another platform, FMSPC {}", old.fmspc());
    }
    for (was, is) in old.parts().iter().zip(new.parts()) {
        // The CRLs of different CAs are not comparable.
        if is.issued < was.issued && (old.ca() == new.ca() || !is.name.starts_with("PCK")) {
            bail!("the download is older: {} of {}, not of {}", is.name, is.issued, was.issued);
        }
    }
    let (was, is) = (old.evaluation_number(), new.evaluation_number());
    if is < was {
        bail!(
            "the download is older: evaluation number {is}, not {was}; use --early if the file is early collateral"
        );
    }
    Ok(())
}

/// Replaces a file, or the target of a symbolic link, atomically and durably.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = zipnet_input::link_target(path)?;
    let folder = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
    // The umask of a root shell would hide new folders from the nodes.
    let missing = Vec::from_iter(folder.ancestors().take_while(|folder| !folder.exists()));
    fs::create_dir_all(folder)?;
    missing.iter().try_for_each(|folder| fs::set_permissions(folder, Permissions::from_mode(0o755)))?;
    Replacement::of(&path).private().write_with(|mut file| {
        file.write_all(text.as_bytes())?;
        // Nodes run as other users.
        file.set_permissions(Permissions::from_mode(0o644))
    })
}

#[cfg(test)]
mod tests {
    use zipnet_tdx::date::{DAY, Date};
    use zipnet_tdx_mock::platform::FMSPC;
    use zipnet_tdx_mock::vendor::{Bulletin, Vendor};

    use super::*;

    #[test]
    fn no_part_and_no_evaluation_number_may_go_back() {
        let vendor = Vendor::new(b"fetch", Date(1_767_225_600));
        let on = |day| Bulletin::quiet(FMSPC, Date(1_767_225_600 + day * DAY));
        let read = |bulletin| Collateral::from_json(&vendor.collateral(&bulletin)).unwrap();
        let old = read(on(5));
        assert_eq!(check_successor(&old, &old), Ok(()));
        assert_eq!(check_successor(&old, &read(on(6))), Ok(()));
        for (new, reason) in [
            (on(4), "older: TCB info of 2026-01-05"),
            (Bulletin { pck_list: on(4).pck_list, ..on(6) }, "older: PCK CRL"),
            (Bulletin { root_list: on(4).root_list, ..on(6) }, "older: root CRL"),
            (Bulletin { evaluation_number: 19, ..on(6) }, "evaluation number 19, not 20"),
            (Bulletin { fmspc: Fmspc([1; 6]), ..on(6) }, "another platform"),
        ] {
            let message = check_successor(&old, &read(new)).unwrap_err().to_string();
            assert!(message.contains(reason), "{message}");
        }
    }
}
