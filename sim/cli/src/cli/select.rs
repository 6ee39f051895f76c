//! Selects the scenarios for a command, and implements the commands that only read them: `check` and `list`.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use zipnet_reports_format::Exit;
use zipnet_reports_format::words::{one_line, printable};
use zipnet_scenarios_format::words::{Layout, Word as _};
use zipnet_scenarios_format::{builtin_path, folder};
use zipnet_sim_simulated::previous::Releases;

use crate::sweep::report::annotate;
use crate::sweep::selection::{self, Selected, Unreadable};
use crate::sweep::variant::Variant;
use crate::ui::streams::{Format, fail, to_stderr, to_stdout};
use crate::ui::terminal;
use crate::{embedded, releases};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("scenarios").args(["paths", "builtin"]).required(true).multiple(true))]
pub(super) struct SelectFlags {
    /// Scenario files, or folders that contain them at any depth.
    #[arg(value_name = "PATH", help_heading = None::<&str>)]
    paths: Vec<PathBuf>,
    /// Use scenarios that are built into this binary; repeat for several [default NAME: runbooks].
    ///
    /// NAME is a suite (runbooks, misuse, faults, regressions, canaries), a scenario such as runbooks/01-cold-start, or an
    /// unambiguous suffix of its name such as cold-start. The suite faults includes the canaries without their defects.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "runbooks")]
    builtin: Vec<String>,
    /// Run files of schema 1, and open instances, with what `zipnet deployment create` writes.
    ///
    /// That replaces weaker settings in their topologies. A file of schema 2 needs no flag. Other commands take the PATH
    /// recommended:FILE.
    #[arg(long)]
    recommended: bool,
    /// Use this layout instead of that of the files.
    ///
    /// Other commands take the PATH coded:FILE or slots:FILE.
    #[arg(long, value_name = "LAYOUT", ignore_case = true, value_parser = layouts())]
    layout: Option<Layout>,
    /// Run nodes of the previous release too. Only the binary that `.ci/releases` builds has them.
    ///
    /// Other commands take a PATH such as mixed:FILE.
    #[arg(long, value_name = "WHICH")]
    releases: Option<Releases>,
    /// Only scenarios with this tag; repeat to accept any of several.
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// How to print the results.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub(super) format: Format,
}

fn layouts() -> impl TypedValueParser<Value = Layout> {
    PossibleValuesParser::new(Layout::ALL.iter().map(|(_, name, _)| *name))
        .try_map(|name| Layout::parse(&name.to_ascii_lowercase()).ok_or("there is no such layout"))
}

pub(super) fn check(flags: &SelectFlags) -> Result<Exit, Exit> {
    let scenarios = select(flags)?;
    for scenario in &scenarios {
        match flags.format {
            Format::Human => to_stdout(&format!("ok    {}", shown(scenario))),
            Format::Json => {
                to_stdout(&serde_json::json!({ "scenario": scenario.path, "valid": true }).to_string())
            }
        }
    }
    Ok(Exit::Held)
}

pub(super) fn list(flags: &SelectFlags) -> Result<Exit, Exit> {
    let scenarios = select(flags)?;
    let width = scenarios.iter().map(|scenario| shown(scenario).chars().count()).max().unwrap_or(0);
    let title = |scenario: &Selected| printable(&one_line(&scenario.title));
    let room = terminal::width();
    // Scripts get one line for each scenario, however long.
    let is_too_wide = console::user_attended()
        && scenarios.iter().any(|scenario| width + 2 + console::measure_text_width(&title(scenario)) > room);
    for scenario in &scenarios {
        match flags.format {
            Format::Human if is_too_wide => {
                to_stdout(&format!("{}\n{}", shown(scenario), terminal::wrap("    ", &title(scenario))))
            }
            Format::Human => to_stdout(&format!("{:width$}  {}", shown(scenario), title(scenario))),
            Format::Json => to_stdout(
                &serde_json::json!({
                    "scenario": scenario.path,
                    "title": scenario.title,
                    "tags": scenario.tags,
                    "canary": scenario.canary.as_ref().map(|planted| &planted.defect),
                    "control": scenario.control.as_ref().map(|planted| &planted.defect),
                })
                .to_string(),
            ),
        }
    }
    Ok(Exit::Held)
}

/// What selects this scenario again: its file, or its name for `--builtin`.
fn shown(scenario: &Selected) -> String {
    printable(builtin_path::name_in(scenario.path.as_ref()).unwrap_or(&scenario.path))
}

/// Reads the selected scenarios. On failure, prints the errors and returns the exit code.
pub(super) fn select(flags: &SelectFlags) -> Result<Vec<Selected>, Exit> {
    let mut paths = flags.paths.clone();
    for name in &flags.builtin {
        let found = embedded::find_scenarios(name).map_err(|reason| {
            to_stderr(&format!("error: {reason}"));
            to_stderr(if std::fs::exists(name).unwrap_or(false) {
                "hint: to select a file or folder as well, name it before --builtin"
            } else {
                "hint: `zipnet-sim list --builtin SUITE` lists the scenarios of a suite"
            });
            Exit::Configuration
        })?;
        paths.extend(found.iter().copied().map(builtin_path::of));
        if found.len() > 1 && found.iter().all(|name| name.starts_with("faults/")) {
            paths.extend(canaries_without_defects());
        }
    }
    let variant = Variant {
        recommended: flags.recommended,
        layout: flags.layout,
        releases: flags.releases,
        ..Variant::default()
    };
    paths.iter_mut().for_each(|path| *path = variant.path(path));
    if let Some(reason) = paths.iter().find_map(|path| releases::of(path).err()) {
        return Err(fail(Exit::Configuration, reason));
    }
    let all = selection::read(&paths).map_err(|refusals| {
        let mut exit = Exit::Held;
        for refusal in refusals {
            exit = exit.and(refusal.exit());
            refuse(&refusal, flags.format);
        }
        exit
    })?;
    // A misspelled tag would drop its scenarios unnoticed.
    if let Some(tag) = flags.tags.iter().find(|tag| !all.iter().any(|scenario| scenario.tags.contains(tag))) {
        let paths = flags.paths.iter().map(|path| path.display().to_string());
        let builtin = flags.builtin.iter().map(|name| format!("--builtin {name}"));
        let (found, paths) = (all.len(), paths.chain(builtin).collect::<Vec<_>>().join(", "));
        to_stderr(&format!(
            "error: nothing was selected: none of the {found} scenarios in {paths} has the tag {tag}"
        ));
        return Err(Exit::NothingSelected);
    }
    let is_selected =
        |it: &Selected| flags.tags.is_empty() || it.tags.iter().any(|tag| flags.tags.contains(tag));
    Ok(all.into_iter().filter(is_selected).collect())
}

/// Some behaviours occur only in the scenarios of canaries, so the built-in fault suite includes those.
fn canaries_without_defects() -> impl Iterator<Item = PathBuf> {
    let variant = Variant { no_defect: true, ..Variant::default() };
    let canaries = embedded::find_scenarios(folder::CANARIES).unwrap_or_default();
    canaries.into_iter().map(move |name| variant.path(&builtin_path::of(name)))
}

fn refuse(refusal: &Unreadable, format: Format) {
    match refusal {
        Unreadable::Path { path, .. } | Unreadable::Empty { path } => {
            annotate(&path.display().to_string(), 1, &refusal.to_string())
        }
        Unreadable::Invalid { diagnostics } => {
            for diagnostic in diagnostics {
                annotate(&diagnostic.file, diagnostic.line.into(), &diagnostic.to_string());
            }
        }
    }
    match (refusal, format) {
        (Unreadable::Invalid { diagnostics }, Format::Json) => {
            for diagnostic in diagnostics {
                to_stdout(&serde_json::to_string(diagnostic).expect("a diagnostic is plain data"));
            }
        }
        (Unreadable::Invalid { .. }, Format::Human)
        | (Unreadable::Path { .. } | Unreadable::Empty { .. }, _) => to_stderr(&refusal.to_string()),
    }
}
