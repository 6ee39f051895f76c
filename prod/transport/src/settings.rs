//! Merges the sources of a node's settings: a variable wins over the file of `ZIPNET_CONFIG`, and that over a systemd
//! credential. Nodes and the library share it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS, Holds, PROXY, SECRET_FILE, TEST_SWITCH};
use zipnet_input::FILE_BYTES_MAX;
use zipnet_link::config::env_file::{self, Setting};
use zipnet_link::config::{
    ConfigError, ProxySettings, ProxySource, content_key, is_plain_name, is_plain_value, read_files,
};

/// The variable for `--config`. It names the configuration file, and is not a setting itself.
pub const CONFIG: &str = "ZIPNET_CONFIG";
/// Where systemd puts the credentials of a unit.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";
/// The secrets that systemd can supply, each with the name of its credential.
const CREDENTIAL_NAMES: [(&str, &str); 2] =
    [("ZIPNET_SECRET", "zipnet-secret"), ("ZIPNET_COMMITTEE_SECRET", "zipnet-committee-secret")];

/// Where a value comes from. Later variants take precedence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A file that systemd handed to the unit.
    Credential(PathBuf),
    /// The file of `--config`, and the line in it.
    File(PathBuf, usize),
    /// The environment.
    Variable,
    /// The command line.
    Flag,
}

impl core::fmt::Display for Origin {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Credential(path) => write!(f, "credential {}", path.display()),
            Self::File(path, line) => write!(f, "file {}, line {line}", path.display()),
            Self::Variable => f.write_str("variable"),
            Self::Flag => f.write_str("flag"),
        }
    }
}

/// Every value that was set, with its origin.
#[derive(Clone, Default)]
pub struct Sources {
    /// By the name of the variable.
    pub values: BTreeMap<String, (String, Origin)>,
    /// About the lines of the file that are ignored.
    pub warnings: Vec<String>,
    /// Every value of `ZIPNET_PROXY`, because none of them is overridden silently.
    pub proxy: ProxySettings,
}

impl core::fmt::Debug for Sources {
    /// Values may be secrets.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

/// A configuration file that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableFile {
    /// Its path, or a placeholder if that is unsafe to print.
    pub path: String,
    /// The error of the system, or each syntax error.
    pub reasons: Vec<String>,
}

impl Sources {
    /// Collects the credentials, the file and the variables of `environment`. `file` overrides `ZIPNET_CONFIG`.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn collect(
        role: Role,
        file: Option<PathBuf>,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self, UnreadableFile> {
        let mut settings = Self::default();
        let set = |name: &str| environment.get(name).filter(|value| !value.is_empty());
        if let Some(folder) = set(CREDENTIALS) {
            for (variable, name) in CREDENTIAL_NAMES {
                let path = Path::new(folder).join(name);
                let reads = Variable::named(variable).is_some_and(|known| known.roles.contains(&role));
                if reads && path.exists() {
                    let file = format!("{variable}_FILE");
                    settings.put(&file, path.display().to_string(), Origin::Credential(path.clone()));
                }
            }
        }
        if let Some(path) = file.or_else(|| set(CONFIG).map(PathBuf::from)) {
            for set in read(&path)? {
                let Setting { line, name, value } = &set;
                if set.is_ours() && name != CONFIG {
                    settings.put(name, value.clone(), Origin::File(path.clone(), *line));
                    continue;
                }
                let name = if is_plain_name(name) { name } else { "the variable" };
                settings.warnings.push(format!(
                    "{}, line {line}: {name} is ignored: a name must begin with ZIPNET_ or be RUST_LOG",
                    shown(&path)
                ));
            }
        }
        for (name, value) in environment {
            let ours = name.starts_with("ZIPNET_") && name != CONFIG
                || ["RUST_LOG", TEST_SWITCH].contains(&name.as_str());
            if ours && !value.is_empty() {
                settings.put(name, value.clone(), Origin::Variable);
            }
        }
        Ok(settings)
    }

    /// Adds a value whose origin takes precedence over all earlier ones. A secret and its `…_FILE` variable are one
    /// setting: the higher origin replaces the other, and the two conflict only if they have the same origin.
    pub fn put(&mut self, name: &str, value: String, origin: Origin) {
        let twin = match name.strip_suffix("_FILE") {
            Some(secret) => secret.to_owned(),
            None => format!("{name}_FILE"),
        };
        // All lines of a file count as one origin.
        let weaker = |other: &Origin| {
            *other < origin && !matches!((other, &origin), (Origin::File(..), Origin::File(..)))
        };
        if self.values.get(&twin).is_some_and(|(_, other)| weaker(other)) {
            self.values.remove(&twin);
        }
        if name == PROXY && !value.is_empty() {
            self.note_proxy(&value, &origin);
        }
        self.values.insert(name.to_owned(), (value, origin));
        let secret_file = self.values.get(SECRET_FILE).map(|(path, _)| Path::new(path));
        self.proxy.folder = secret_file.and_then(Path::parent).map(Path::to_owned);
    }

    fn note_proxy(&mut self, value: &str, origin: &Origin) {
        match origin {
            // An invalid value is reported with the other settings.
            Origin::Flag => self.proxy.explicit = value.parse().ok(),
            Origin::Variable => self.proxy.sources.insert(0, ProxySource::new(PROXY, value)),
            Origin::File(path, _) | Origin::Credential(path) => {
                self.proxy.sources.insert(0, ProxySource::new(shown(path), value));
            }
        }
    }

    /// The values without their origins.
    #[must_use]
    pub fn variables(&self) -> BTreeMap<String, String> {
        self.values.iter().map(|(name, (value, _))| (name.clone(), value.clone())).collect()
    }

    /// A warning if the file names a relative path that exists beside it, but is resolved in another working folder. The
    /// node would then use another node's secret or state.
    #[must_use]
    pub fn other_folder(&self) -> Option<String> {
        self.values.iter().find_map(|(name, (value, origin))| {
            let Origin::File(file, _) = origin else { return None };
            let is_file = matches!(Variable::named(name)?.holds, Holds::File | Holds::Folder | Holds::SecretFile);
            let beside = file.parent()?.join(value).canonicalize().ok().filter(|_| is_file && !value.is_empty())?;
            (Path::new(value).canonicalize().ok() != Some(beside)).then(|| {
                format!(
                    "{} has relative paths, such as {name}, which are resolved in the working folder: run this command \
                     in the folder of that file",
                    shown(file)
                )
            })
        })
    }

    /// For a mistake in the file, returns its line and removes the value, which may be a secret from another line.
    #[must_use]
    pub fn locate(&self, mistake: ConfigError) -> (Option<&Origin>, ConfigError) {
        let name = match &mistake {
            ConfigError::Unknown { variable, .. } => Some(variable.as_str()),
            _ => mistake.variable(),
        };
        let Some((_, origin @ Origin::File(..))) = name.and_then(|name| self.values.get(name)) else {
            return (None, mistake);
        };
        let mistake = match mistake {
            ConfigError::Invalid { variable, expected, .. } => {
                ConfigError::Invalid { variable, value: String::new(), expected }
            }
            other => other,
        };
        (Some(origin), mistake)
    }
}

/// Reads the files that the variables name, as [`read_files`] describes. A list that this role does not use need not exist.
///
/// # Errors
/// Every file that cannot be read.
pub fn read_named_files(
    role: Role,
    variables: &mut BTreeMap<String, String>,
) -> Result<(), Vec<ConfigError>> {
    for list in [ALLOWED_CLIENTS, ALLOWED_SERVERS].into_iter().filter_map(Variable::named) {
        if !list.roles.contains(&role) {
            variables.insert(content_key(list.name), String::new());
        }
    }
    read_files(variables, |path| {
        zipnet_input::text(path.as_ref(), FILE_BYTES_MAX).map_err(|reason| reason.to_string())
    })
}

/// The variables that a configuration file sets.
///
/// # Errors
/// If it cannot be read, or has syntax errors.
pub fn read(path: &Path) -> Result<Vec<Setting>, UnreadableFile> {
    let unreadable = |reasons| UnreadableFile { path: shown(path), reasons };
    let text =
        zipnet_input::text(path, FILE_BYTES_MAX).map_err(|reason| unreadable(vec![reason.to_string()]))?;
    env_file::read(&text).map_err(|mistakes| unreadable(mistakes.iter().map(ToString::to_string).collect()))
}

/// The path for use in messages, or a placeholder if it is unsafe to print.
fn shown(path: &Path) -> String {
    let path = path.display().to_string();
    if is_plain_value(&path) { path } else { "(not shown)".to_owned() }
}
