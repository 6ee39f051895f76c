//! The data that changes with a commit or a scenario file. The binary supplies it at start-up, so that such a change does not
//! recompile the commands.

use std::path::Path;
use std::sync::OnceLock;

use zipnet_scenarios_format::builtin_path;

/// What is compiled into the binary.
#[derive(Debug)]
pub struct Embedded {
    /// Empty if it is unknown.
    pub commit: &'static str,
    /// Whether this is cargo's dev profile, in which the protocol core and openraft have their debug assertions.
    pub is_dev: bool,
    /// The output of `rustc --version`.
    pub compiler: &'static str,
    /// Empty if the package was built without one.
    pub lock_file: &'static [u8],
    /// The names of the built-in scenarios that an argument of `--builtin` selects, or why it selects none.
    pub find_scenarios: fn(&str) -> Result<Vec<&'static str>, String>,
    /// The text of the built-in scenario with this name.
    pub scenario_text: fn(&str) -> Option<&'static str>,
}

static INSTALLED: OnceLock<&Embedded> = OnceLock::new();

/// What unit tests get, since they do not pass through `main`.
static EMPTY: Embedded = Embedded {
    commit: "",
    is_dev: true,
    compiler: "unknown",
    lock_file: &[],
    find_scenarios: |_| Ok(Vec::new()),
    scenario_text: |_| None,
};

/// Sets the data of this process. Only the first call has an effect.
pub(crate) fn install(embedded: &'static Embedded) {
    INSTALLED.get_or_init(|| embedded);
}

/// The data of this process.
pub(crate) fn get() -> &'static Embedded {
    INSTALLED.get().copied().unwrap_or(&EMPTY)
}

/// See [`Embedded::find_scenarios`].
pub(crate) fn find_scenarios(given: &str) -> Result<Vec<&'static str>, String> {
    (get().find_scenarios)(given)
}

/// The name and text of the built-in scenario with this [path](builtin_path).
pub(crate) fn scenario_at(path: &Path) -> Option<(&str, &'static str)> {
    let name = builtin_path::name_in(path)?;
    Some((name, (get().scenario_text)(name)?))
}
