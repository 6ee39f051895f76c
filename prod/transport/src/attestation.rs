//! Loads the attestation policy from the configured manifest and collateral, and reloads it when they change.
//!
//! [`zipnet_tdx`] verifies attestation evidence, and [`zipnet_link`] acts on the result.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

use zipnet_facts::Fact;
use zipnet_facts::pasted;
use zipnet_facts::variable::{ATTESTATION, COLLATERAL, MANIFEST};
use zipnet_link::config::{Config, GateFiles};
use zipnet_link::connection::attestation::{Platform, Shows};
use zipnet_link::control::Handle;
use zipnet_tdx::collateral::{COLLATERAL_BYTES_MAX, Collateral, Selection};
use zipnet_tdx::date::Date;
use zipnet_tdx::gate::TdxGate;
use zipnet_tdx::manifest::{MANIFEST_BYTES_MAX, ReleaseKey, SignedManifest};
use zipnet_tdx::measurement::Fmspc;
use zipnet_tdx::verifier::Verifier;

/// How often the files are polled for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The file name prefix of collateral that is not in force yet.
const EARLY_PREFIX: &str = "early";

/// The root of trust for quotes, and the source of this node's own quotes.
#[derive(Clone, Debug)]
pub struct Trust {
    /// Trusts a single root certificate, which is Intel's in every shipped binary.
    pub verifier: Verifier,
    /// `None` if this program cannot generate quotes.
    pub platform: Option<Arc<dyn Platform>>,
}

impl Trust {
    /// Intel's root, for a program that verifies quotes but presents none.
    #[must_use]
    pub const fn intel() -> Self {
        Self { verifier: Verifier::intel(), platform: None }
    }
}

/// The attestation policy and the files that it was loaded from.
#[derive(Clone, Debug)]
pub struct Criteria {
    files: GateFiles,
    verifier: Verifier,
    /// The file contents behind the policy in force.
    current: Contents,
    loaded: Loaded,
}

/// What was found while the collateral in force was loaded.
#[derive(Clone, Debug, Default)]
struct Loaded {
    platforms: Vec<Fmspc>,
    warnings: Vec<String>,
    /// When a file that was not valid yet becomes valid.
    reload_at: Option<Date>,
}

impl Criteria {
    /// Applies the attestation settings to `config`. Returns the policy and its event if peers must attest.
    ///
    /// # Errors
    /// A message for the operator that names the faulty setting or file.
    pub fn supply(config: &mut Config, trust: Trust) -> Result<Option<(Self, Fact)>, String> {
        if config.wanted.quotes {
            let Some(platform) = trust.platform else {
                return Err(format!(
                    "{ATTESTATION}=tdx: this program cannot present quotes; set it to none, or run a \
                     separate node"
                ));
            };
            config.attestation.shows = Shows::Quotes(platform);
        }
        let Some(files) = config.wanted.gate.clone() else { return Ok(None) };
        let current = Contents::read(&files)?;
        let mut criteria = Self { current, files, verifier: trust.verifier, loaded: Loaded::default() };
        let (gate, loaded) = criteria.gate(&criteria.current, now())?;
        criteria.loaded = loaded;
        let fact = fact(&gate, now());
        config.attestation.gate = Some(Arc::new(gate));
        Ok(Some((criteria, fact)))
    }

    /// A message for each collateral file that is ignored because it is forged or not valid at this time.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.loaded.warnings
    }

    /// Polls the files and applies changes until the node stops. An invalid change is logged once, and the previous
    /// policy stays in force until it is fixed. `log` must not block.
    pub async fn watch(mut self, handle: Handle, log: impl Fn(Fact) + Send) {
        let (mut seen, mut logged) = (None, None);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let files = self.files.clone();
            let found = tokio::task::spawn_blocking(move || Contents::read(&files)).await;
            let found = found.unwrap_or_else(|reason| Err(format!("failed to read {MANIFEST}: {reason}")));
            // Wait for two identical reads, since an update of several files may be in progress.
            if seen.replace(found.clone()).as_ref() != Some(&found) {
                continue;
            }
            if found.as_ref() == Ok(&self.current) && self.loaded.reload_at.is_none_or(|at| now() < at) {
                logged = None;
                continue;
            }
            let applied = match found.clone() {
                Ok(contents) => self.apply(contents, &handle).await,
                Err(message) => Some(Err(message)),
            };
            match applied {
                None => return,
                Some(Ok(fact)) => {
                    self.warnings().iter().for_each(|text| log(Fact::Warning { text: text.clone() }));
                    log(fact);
                }
                Some(Err(_)) if logged.as_ref() == Some(&found) => {}
                Some(Err(message)) => {
                    log(Fact::Warning {
                        text: format!("{message}; this node keeps its previous manifest and collateral"),
                    });
                    logged = Some(found);
                }
            }
        }
    }

    /// Replaces the node's policy with one built from `contents`. Returns `None` if the node has stopped.
    async fn apply(&mut self, contents: Contents, handle: &Handle) -> Option<Result<Fact, String>> {
        let now = now();
        let (gate, loaded) = match self.gate(&contents, now) {
            Ok(built) => built,
            Err(message) => return Some(Err(message)),
        };
        let fact = fact(&gate, now);
        let applied = handle.judge_by(Arc::new(gate)).await?;
        Some(applied.map_err(|reason| format!("failed to {reason}")).map(|()| {
            (self.current, self.loaded) = (contents, loaded);
            fact
        }))
    }

    fn gate(&self, contents: &Contents, now: Date) -> Result<(TdxGate, Loaded), String> {
        let GateFiles { manifest: path, release_key, .. } = &self.files;
        let wrong = |reason: String| format!("{MANIFEST}={path}: {reason}");
        let parsed = contents.manifest.parse().or_else(|_| pasted::plain(&contents.manifest).parse());
        let manifest: SignedManifest = parsed.map_err(|reason| wrong(format!("failed to {reason}")))?;
        let (mut standard, mut early) = (Vec::new(), Vec::new());
        for (path, text) in &contents.collateral {
            let collateral = Collateral::from_json(text)
                .map_err(|reason| format!("{COLLATERAL}: {}: failed to {reason}", path.display()))?;
            let file = (path.display().to_string(), collateral);
            if is_early(path) { early.push(file) } else { standard.push(file) }
        }
        let [standard, early] = [standard, early].map(|files| Selection::new(&self.verifier, files, now));
        let platforms: Vec<_> = standard.selected.iter().map(|collateral| collateral.fmspc()).collect();
        // A forged file must not leave the node without collateral, or replace the only file for a platform in use.
        let loses_platform = self.loaded.platforms.iter().any(|fmspc| !platforms.contains(fmspc));
        if let Some((name, _, refused)) = standard.forged.first()
            && (platforms.is_empty() || loses_platform)
        {
            return Err(format!("{COLLATERAL}: {name}: {refused}"));
        }
        let warnings = standard.warnings.iter().chain(&early.warnings);
        let loaded = Loaded {
            platforms,
            warnings: warnings.map(|text| format!("{COLLATERAL}: {text}")).collect(),
            reload_at: standard.changes_at.into_iter().chain(early.changes_at).min(),
        };
        let (verifier, key) = (self.verifier.clone(), ReleaseKey(*release_key));
        let gate = TdxGate::from_verified(verifier, manifest, key, standard.selected, early.selected)
            .map_err(|refused| wrong(refused.to_string()))?;
        gate.check(now).map_err(|refused| format!("{MANIFEST} and {COLLATERAL}: {refused}"))?;
        Ok((gate, loaded))
    }
}

/// The contents of the manifest and collateral files.
#[derive(Clone, PartialEq, Eq)]
struct Contents {
    manifest: String,
    collateral: BTreeMap<PathBuf, String>,
}

impl core::fmt::Debug for Contents {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Contents").field("collateral", &self.collateral.keys()).finish_non_exhaustive()
    }
}

impl Contents {
    fn read(files: &GateFiles) -> Result<Self, String> {
        let manifest = read_text(Path::new(&files.manifest), MANIFEST_BYTES_MAX)
            .map_err(|reason| format!("{MANIFEST}={} cannot be read: {reason}", files.manifest))?;
        let wrong = |reason: String| format!("{COLLATERAL}={} {reason}", files.collateral);
        let unreadable = |reason: io::Error| wrong(format!("cannot be read: {reason}"));
        let mut collateral = BTreeMap::new();
        for entry in fs::read_dir(&files.collateral).map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let text = read_text(&path, COLLATERAL_BYTES_MAX)
                    .map_err(|reason| format!("{COLLATERAL}: {} cannot be read: {reason}", path.display()))?;
                collateral.insert(path, text);
            }
        }
        if collateral.keys().all(|path| is_early(path)) {
            let what = "has no collateral that is in force: fetch it for your servers' platforms, and put it there as *.json";
            return Err(wrong(what.to_owned()));
        }
        Ok(Self { manifest, collateral })
    }
}

/// Whether nodes use this collateral file only for warnings, because it is not in force yet.
#[must_use]
pub fn is_early(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(EARLY_PREFIX))
}

/// The event that is logged when a policy takes effect.
fn fact(gate: &TdxGate, now: Date) -> Fact {
    let manifest = gate.manifest();
    let admitted =
        manifest.releases.iter().filter(|release| (release.not_before..=release.not_after).contains(&now));
    Fact::JudgingBy {
        manifest: manifest.number,
        releases: admitted.map(|release| release.label.clone()).collect(),
        platforms: gate.collateral().iter().map(|collateral| collateral.fmspc().to_string()).collect(),
    }
}

fn read_text(path: &Path, bytes_max: usize) -> io::Result<String> {
    // Opening a pipe can block forever.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    zipnet_input::text(path, bytes_max as u64)
}

/// The system's wall-clock time.
#[must_use]
pub fn now() -> Date {
    Date(SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs()))
}
