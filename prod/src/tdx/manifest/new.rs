//! `zipnet-tdx manifest new`: drafts a manifest from the previous one and from images.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use zipnet_facts::pasted;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::terminal;
use zipnet_tdx::date::Date;
use zipnet_tdx::firmware::Order;
use zipnet_tdx::manifest::{MANIFEST_BYTES_MAX, Manifest, Release, SignedManifest};
use zipnet_tdx::measurement::{Measurement, NoDigits};
use zipnet_tdx::quote::Quote;
use zipnet_tdx::tcb::Status;
use zipnet_tdx::uki::Registers;
use zipnet_transport::attestation::now;

use crate::tdx::input::{MALFORMED_QUOTE, read_manifest, read_quote, read_text};

/// Labels and their MR_TD values.
type Labelled = Vec<(String, Measurement)>;

/// Print an unsigned manifest, ready to edit and sign.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Start from this manifest and increment its number.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Admit an image by 96 hex digits, or by both lines of its mrtd.hex; may be repeated.
    #[arg(
        long,
        value_name = "LABEL=MR_TD",
        value_parser = release,
        requires_all = ["not_before", "not_after"]
    )]
    release: Vec<Labelled>,
    /// Admit an image by its folder or releases.json from `image build`; may be repeated.
    #[arg(long, value_name = "FILE")]
    releases: Vec<PathBuf>,
    /// Start of the validity period of --release and --releases.
    #[arg(long, value_name = "TIME")]
    not_before: Option<Date>,
    /// End of the validity period of --release and --releases.
    #[arg(long, value_name = "TIME")]
    not_after: Option<Date>,
    /// Remove an image, given by its folder, releases.json, mrtd.hex, MR_TD or label; may be repeated.
    #[arg(long, value_name = "IMAGE", requires = "from")]
    drop: Vec<String>,
    /// Add an accepted RTMR0 value to an image; may be repeated. A quote file is not verified: take it on a host
    /// that you trust.
    #[arg(long, value_name = "QUOTE|[LABEL=]HEX")]
    rtmr0: Vec<String>,
    /// Also pin RTMR1 and RTMR2 from the registers.json beside each releases.json. These predictions are
    /// unconfirmed on TDX hardware: compare them with `quote show` first.
    #[arg(long, requires = "releases")]
    pin_registers: bool,
    /// Accept platforms with status OutOfDate until this time; replaces grace_days.
    #[arg(long, value_name = "TIME")]
    grace_until: Option<Date>,
    /// Minimum TCB evaluation number of collateral [default: 0, or the value in --from]
    #[arg(long, value_name = "N")]
    evaluation_number_min: Option<u32>,
    /// Creation time of the manifest [default: now]
    #[arg(long, value_name = "TIME")]
    at: Option<Date>,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    let issued = arguments.at.unwrap_or_else(now);
    let mut manifest = match &arguments.from {
        None => Manifest { accepted_statuses: vec![Status::UpToDate], ..Manifest::new(1, issued) },
        Some(path) => {
            let older = read_manifest(path)?.unproven().clone();
            let number = older
                .number
                .checked_add(1)
                .ok_or("the number of the --from manifest cannot be incremented")?;
            Manifest { number, issued, ..older }
        }
    };

    let mut dropped = BTreeSet::new();
    for image in &arguments.drop {
        dropped.extend(to_drop(&manifest.releases, image)?);
    }
    let mut notes = Vec::new();
    for index in dropped.into_iter().rev() {
        notes.insert(0, format!("dropped {}", manifest.releases.remove(index).label));
    }
    let added = added(arguments)?;
    let count = added.len();
    add(&mut manifest.releases, added, arguments.pin_registers);
    for argument in &arguments.rtmr0 {
        pin_rtmr0(&mut manifest.releases, count, argument)?;
    }
    if let Some(end) = &arguments.grace_until {
        if *end < issued {
            notes.push(format!("warning: the grace period has already ended, on {end}"));
        }
        (manifest.grace_days, manifest.grace_until) = (0, Some(*end));
        if !manifest.accepted_statuses.iter().any(|status| status.is_out_of_date()) {
            manifest.accepted_statuses.push(Status::OutOfDate);
        }
    }
    if let Some(number) = &arguments.evaluation_number_min {
        manifest.evaluation_number_min = *number;
    }
    notes.extend(warnings(&manifest.releases));
    let text = SignedManifest::from(manifest).to_json();
    // Report a broken rule before the manifest is signed.
    let _read: SignedManifest = text.parse().failed_to()?;
    notes.iter().for_each(|note| terminal::to_stderr(note));
    terminal::raw_to_stdout(&text);
    Ok(0)
}

/// The releases of `--release` and `--releases`.
fn added(arguments: &Arguments) -> Result<Vec<Release>, CliError> {
    let mut added = Vec::new();
    let dates = [arguments.not_before, arguments.not_after];
    if let [Some(not_before), Some(not_after)] = dates {
        let values = arguments.release.iter().flatten();
        added.extend(values.map(|(label, mr_td)| Release::new(label.clone(), *mr_td, not_before, not_after)));
    }
    for path in &arguments.releases {
        let path = if path.is_dir() { path.join("releases.json") } else { path.clone() };
        let mut releases: Vec<Release> = read_json(&path, "releases")?;
        for release in &mut releases {
            release.not_before = dates[0].unwrap_or(release.not_before);
            release.not_after = dates[1].unwrap_or(release.not_after);
        }
        if arguments.pin_registers {
            let Registers { rtmr1, rtmr2 } = read_json(&path.with_file_name("registers.json"), "registers")?;
            for release in &mut releases {
                (release.rtmr1, release.rtmr2) = (Some(rtmr1), Some(rtmr2));
            }
        }
        added.extend(releases);
    }
    if added.is_empty() && dates != [None; 2] {
        bail!("--not-before and --not-after apply to --release or --releases: name the image");
    }
    Ok(added)
}

/// Appends releases. One that is already listed gets the new label and dates, and keeps its pinned registers.
fn add(releases: &mut Vec<Release>, mut added: Vec<Release>, pins_registers: bool) {
    for new in added.iter_mut().filter(|new| new.rtmr0.is_none()) {
        new.rtmr0 = releases.iter().filter(|old| old.mr_td == new.mr_td).find_map(|old| old.rtmr0.clone());
    }
    for new in added.iter_mut().filter(|new| (new.rtmr1, new.rtmr2) == (None, None)) {
        let listed = releases.iter().filter(|old| old.mr_td == new.mr_td);
        // An entry without pins, if there is one, is the one that is replaced.
        let least_pinned = listed.min_by_key(|old| (old.rtmr1.is_some(), old.rtmr2.is_some()));
        (new.rtmr1, new.rtmr2) = least_pinned.map_or((None, None), |old| (old.rtmr1, old.rtmr2));
    }
    // An entry without pins would keep admitting what the new pins exclude.
    let replaces = |new: &Release, old: &Release| {
        new.mr_td == old.mr_td && (pins_registers || (new.rtmr1, new.rtmr2) == (old.rtmr1, old.rtmr2))
    };
    releases.retain(|old| !added.iter().any(|new| replaces(new, old)));
    releases.extend(added);
}

/// The indexes of the releases that an argument of `--drop` names.
fn to_drop(releases: &[Release], image: &str) -> Result<Vec<usize>, CliError> {
    let labelled = by_label(releases, image);
    if !labelled.is_empty() {
        return Ok(labelled);
    }
    let path = Path::new(image);
    let listed = |path: &Path| -> Result<Vec<Measurement>, CliError> {
        Ok(read_json::<Vec<Release>>(path, "releases")?.iter().map(|release| release.mr_td).collect())
    };
    let given = |text: &str| mr_td_values("", text).map(|all| all.iter().map(|(_, value)| *value).collect());
    let values = if path.is_dir() {
        listed(&path.join("releases.json"))?
    } else if path.exists() {
        given(&read_text(path, MANIFEST_BYTES_MAX)?).or_else(|_| listed(path))?
    } else {
        given(image).unwrap_or_default()
    };
    let found: Vec<_> = values.iter().flat_map(|mr_td| by_mr_td(releases, mr_td)).collect();
    if found.is_empty() {
        bail!("--drop names no release of the manifest, which has {}", labels(releases));
    }
    Ok(found)
}

/// Applies an argument of `--rtmr0`. The last `added` releases are new in this manifest.
fn pin_rtmr0(releases: &mut [Release], added: usize, argument: &str) -> Result<(), CliError> {
    let labelled = argument.rsplit_once('=').and_then(|(label, value)| Some((label, digits(value).ok()?)));
    let (value, targets) = if let Some((label, value)) = labelled {
        (value, by_label(releases, label))
    } else if let Ok(value) = digits(argument) {
        let first = if added == 0 { 0 } else { releases.len() - added };
        let names: BTreeSet<_> = releases[first..].iter().map(|release| image_name(&release.label)).collect();
        if names.len() > 1 {
            bail!("RTMR0 differs by image: use --rtmr0 LABEL=HEX, or a quote");
        }
        (value, (first..releases.len()).collect())
    } else if Path::new(argument).exists() {
        let path = Path::new(argument);
        let bytes = read_quote(path)?;
        let quote = Quote::read(&bytes).path_context(MALFORMED_QUOTE, path)?;
        (quote.rtmr()[0], by_mr_td(releases, &quote.mr_td()))
    } else {
        bail!("--rtmr0 is neither an existing quote file nor 96 hexadecimal digits");
    };
    if targets.is_empty() {
        bail!("--rtmr0 is for no release of the manifest, which has {}", labels(releases));
    }
    for index in targets {
        let values = releases[index].rtmr0.get_or_insert_default();
        if !values.contains(&value) {
            values.push(value);
        }
    }
    Ok(())
}

/// The indexes of the releases with this label, with or without the page order at its end.
fn by_label(releases: &[Release], label: &str) -> Vec<usize> {
    let matches = |release: &Release| release.label == label || image_name(&release.label) == label;
    (0..releases.len()).filter(|index| matches(&releases[*index])).collect()
}

/// The indexes of the releases with this MR_TD, and of the same image in the other page order. The host chooses the
/// order, so dropping or pinning only one entry would restrict nothing.
fn by_mr_td(releases: &[Release], mr_td: &Measurement) -> Vec<usize> {
    let is_unique = |one: &Release| releases.iter().filter(|other| other.label == one.label).count() == 1;
    // Older builds gave different images the same labels. Their dates tell them apart.
    let is_pair = |one: &Release, other: &Release| {
        one.label != other.label
            && image_name(&one.label) == image_name(&other.label)
            && (one.not_before == other.not_before || is_unique(one) && is_unique(other))
    };
    let exact: Vec<_> = releases.iter().filter(|release| release.mr_td == *mr_td).collect();
    let matches = |one: &Release| one.mr_td == *mr_td || exact.iter().any(|other| is_pair(one, other));
    (0..releases.len()).filter(|index| matches(&releases[*index])).collect()
}

/// A label without the page order at its end.
fn image_name(label: &str) -> &str {
    Order::ALL.iter().find_map(|order| label.strip_suffix(order.name())?.strip_suffix(' ')).unwrap_or(label)
}

fn labels(releases: &[Release]) -> String {
    let labels: Vec<_> = releases.iter().map(|release| format!("\"{}\"", release.label)).collect();
    if labels.is_empty() { "none".to_owned() } else { labels.join(", ") }
}

fn warnings(releases: &[Release]) -> BTreeSet<String> {
    let pins_rtmr0 = releases.iter().any(|release| release.rtmr0.is_some());
    let mut warnings = BTreeSet::new();
    for Release { label, mr_td, rtmr0, .. } in releases {
        if releases.iter().any(|other| other.label == *label && other.mr_td != *mr_td) {
            warnings.insert(format!(
                "warning: several MR_TD values have the label \"{label}\", so `zipnet status` cannot tell them apart"
            ));
        }
        if pins_rtmr0 && rtmr0.is_none() {
            warnings.insert(format!("warning: \"{label}\" accepts any RTMR0, unlike other releases"));
        }
    }
    warnings
}

fn release(text: &str) -> Result<Labelled, String> {
    let (label, values) = text
        .rsplit_once('=')
        .ok_or("expected LABEL=MR_TD, like v1.2=4c7206f0…, with the value that `measure` prints")?;
    mr_td_values(label, values).map_err(|reason| format!("MR_TD: {reason}"))
}

/// Reads one MR_TD, or the lines of `mrtd.hex`. Those add their page order to the label.
fn mr_td_values(label: &str, text: &str) -> Result<Labelled, NoDigits> {
    let text = &pasted::plain(text);
    let words: Vec<_> = text.split_whitespace().collect();
    let is_order = |word: &str| Order::ALL.iter().any(|order| order.name() == word);
    match words.as_chunks() {
        (pairs @ [_, ..], []) if pairs.iter().all(|[order, _]| is_order(order)) => {
            pairs.iter().map(|[order, value]| Ok((format!("{label} {order}"), digits(value)?))).collect()
        }
        _ => Ok(vec![(label.to_owned(), digits(text)?)]),
    }
}

/// Reads a register as it is pasted: with `0x`, or in two lines from `quote show`.
fn digits(text: &str) -> Result<Measurement, NoDigits> {
    let text = text.split_whitespace().collect::<String>().to_ascii_lowercase();
    text.strip_prefix("0x").unwrap_or(&text).parse()
}

fn read_json<T: DeserializeOwned>(path: &Path, what: &str) -> Result<T, CliError> {
    serde_json::from_str(&read_text(path, MANIFEST_BYTES_MAX)?)
        .with_context(|| format!("{}: failed to read {what}", path.display()))
}
