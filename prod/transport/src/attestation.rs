//! What a node judges evidence by: made of the files that its operator names, and made anew when they change.
//!
//! What is acceptable is decided in [`zipnet_tdx`], and what follows from it in [`zipnet_link`].

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use zipnet_facts::Fact;
use zipnet_facts::variable::{ATTESTATION, COLLATERAL, MANIFEST};
use zipnet_link::attestation::{Platform, Shows};
use zipnet_link::config::{Config, GateFiles};
use zipnet_link::control::Handle;
use zipnet_tdx::collateral::{COLLATERAL_BYTES_MAX, Collateral};
use zipnet_tdx::date::Date;
use zipnet_tdx::gate::TdxGate;
use zipnet_tdx::manifest::{MANIFEST_BYTES_MAX, ReleaseKey, SignedManifest};
use zipnet_tdx::verifier::Verifier;

/// How often the files are looked at.
const LOOK: Duration = Duration::from_secs(2);
/// With this begin the names of files with collateral that is not in force yet.
const EARLY: &str = "early";

/// Whose word counts about platforms, and who makes the quotes of this one.
#[derive(Clone, Debug)]
pub struct Trust {
    /// Knows one root: in everything that ships, Intel's.
    pub verifier: Verifier,
    /// `None`: this program has no way to show quotes.
    pub platform: Option<Arc<dyn Platform>>,
}

impl Trust {
    /// That of a program that only asks others.
    #[must_use]
    pub const fn intel() -> Self {
        Self { verifier: Verifier::intel(), platform: None }
    }
}

/// What evidence is judged by, and where it comes from.
#[derive(Clone, Debug)]
pub struct Criteria {
    files: GateFiles,
    verifier: Verifier,
    /// What the node judges by.
    taken: Texts,
}

impl Criteria {
    /// Gives a configuration what its operator wants of attestation. Returns the criteria if evidence is asked for.
    ///
    /// # Errors
    /// The sentence that says what is wrong with which file.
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
        let criteria = Self { taken: Texts::read(&files)?, files, verifier: trust.verifier };
        let gate = criteria.gate(&criteria.taken, now())?;
        let fact = fact(&gate, now());
        config.attestation.gate = Some(Arc::new(gate));
        Ok(Some((criteria, fact)))
    }

    /// Looks at the files again and again until the node has ended, and has it judge by what they say. What is wrong with them
    /// is told once, and until it is right the node judges as before. `tell` must not block.
    pub async fn watch(mut self, handle: Handle, tell: impl Fn(Fact) + Send) {
        let (mut seen, mut told) = (None, None);
        loop {
            tokio::time::sleep(LOOK).await;
            let files = self.files.clone();
            let found = tokio::task::spawn_blocking(move || Texts::read(&files)).await;
            let found = found.unwrap_or_else(|reason| Err(format!("failed to read {MANIFEST}: {reason}")));
            // Whoever replaces several files may not be done.
            if seen.replace(found.clone()).as_ref() != Some(&found) {
                continue;
            }
            if found.as_ref() == Ok(&self.taken) {
                told = None;
                continue;
            }
            let taken = match found.clone() {
                Ok(texts) => self.take(texts, &handle).await,
                Err(sentence) => Some(Err(sentence)),
            };
            match taken {
                None => return,
                Some(Ok(fact)) => tell(fact),
                Some(Err(_)) if told.as_ref() == Some(&found) => {}
                Some(Err(sentence)) => {
                    tell(Fact::Warning {
                        text: format!("{sentence}; this node keeps its previous manifest and collateral"),
                    });
                    told = Some(found);
                }
            }
        }
    }

    /// Has the node judge by other texts. `None` if it has ended.
    async fn take(&mut self, texts: Texts, handle: &Handle) -> Option<Result<Fact, String>> {
        let now = now();
        let gate = match self.gate(&texts, now) {
            Ok(gate) => gate,
            Err(sentence) => return Some(Err(sentence)),
        };
        let fact = fact(&gate, now);
        let taken = handle.judge_by(Arc::new(gate)).await?;
        Some(taken.map_err(|reason| format!("failed to {reason}")).map(|()| {
            self.taken = texts;
            fact
        }))
    }

    fn gate(&self, texts: &Texts, now: Date) -> Result<TdxGate, String> {
        let GateFiles { manifest: path, release_key, .. } = &self.files;
        let wrong = |reason: String| format!("{MANIFEST}={path}: {reason}");
        let manifest: SignedManifest =
            texts.manifest.parse().map_err(|reason| wrong(format!("failed to {reason}")))?;
        let (mut standard, mut early) = (Vec::new(), Vec::new());
        for (path, text) in &texts.collateral {
            let collateral = Collateral::from_json(text)
                .map_err(|reason| format!("{COLLATERAL}: {}: failed to {reason}", path.display()))?;
            if is_early(path) { early.push(collateral) } else { standard.push(collateral) }
        }
        let gate = TdxGate::new(self.verifier.clone(), manifest, ReleaseKey(*release_key), standard, early)
            .map_err(|refused| wrong(refused.to_string()))?;
        gate.check(now).map_err(|refused| format!("{MANIFEST} and {COLLATERAL}: {refused}"))?;
        Ok(gate)
    }
}

/// What the files say.
#[derive(Clone, PartialEq, Eq)]
struct Texts {
    manifest: String,
    collateral: BTreeMap<PathBuf, String>,
}

impl core::fmt::Debug for Texts {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Texts").field("collateral", &self.collateral.keys()).finish_non_exhaustive()
    }
}

impl Texts {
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

fn is_early(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(EARLY))
}

/// What is told of a gate that a node takes.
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
    // Opening a pipe may take forever.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    String::from_utf8(read(path, bytes_max)?).map_err(|_| io::Error::other("it is not a text file"))
}

/// The bytes of a file, if they are no more than so many. One more is read, so that whoever judges them sees it.
///
/// # Errors
/// What the file system says.
pub fn read(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(bytes_max).unwrap_or(u64::MAX).saturating_add(1);
    File::open(path)?.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The time of this machine.
#[must_use]
pub fn now() -> Date {
    Date(SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs()))
}
