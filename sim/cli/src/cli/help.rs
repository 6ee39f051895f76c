//! What clap does not derive: commands grouped by task, a shorter `-h`, the table of exit codes, and colour in help and errors.

use std::ffi::OsString;

use clap::{Arg, ColorChoice, Command, ValueEnum as _};

use crate::ui::terminal;

/// The commands in the top-level help. Every command that is not hidden belongs to one group.
const GROUPS: &[(&str, &[&str])] = &[
    ("Run scenarios", &["run", "list", "merge"]),
    ("Write scenarios", &["init", "check", "schema"]),
    ("Search for failures", &["crash", "branch"]),
    ("Debug a failure", &["show", "explain", "shrink", "replay", "diff"]),
    ("Inspect traces and logs", &["explore", "query", "export", "conform"]),
    ("About this program", &["doctor", "build-info", "help"]),
];

/// The commands that `-h` shows: those that it takes to run scenarios in CI, and to understand a failure.
const BASIC_COMMANDS: &[&str] = &["run", "merge", "init", "check", "show", "explain", "replay"];

/// The flags of `run` that only `--help` shows.
const ADVANCED_FLAGS: &[&str] = &[
    "recommended",
    "layout",
    "releases",
    "event-budget",
    "swarm",
    "until-saturated",
    "unlink",
    "control",
    "defect",
    "check-determinism",
    "fail-fast",
    "live",
    "bin-dir",
    "upgrade-from",
    "baseline",
    "save-baseline",
    "out",
    "trace-all",
];

/// In the order in which they take precedence.
const RESULT_CODES: &[(&str, &str)] = &[
    ("1", "an expectation was violated, or results could not be written"),
    ("70", "a bug in the simulator"),
    ("65", "a scenario file is invalid"),
    ("5", "a repeated run diverged"),
    ("6", "no convergence: a wait timed out, or a command failed"),
    ("3", "inconclusive: stopped early, hit a limit, or never saw a required event"),
    ("0", "every expectation held"),
];

const USAGE_CODES: &[(&str, &str)] =
    &[("2", "a flag is wrong"), ("78", "a value is wrong or missing"), ("4", "nothing was selected")];

/// Values that are never meant as a flag, so that `-5s` is reported as a wrong value.
const NUMERIC: [&str; 4] = ["TIME", "EVENT|TIME", "N|A..B", "I/N"];

/// Adds the grouped help to the derived command.
pub(super) fn complete(command: Command, arguments: &[OsString]) -> Command {
    let mut command = command
        .color(color(arguments))
        .max_term_width(terminal::WIDTH_MAX)
        .mut_subcommands(|subcommand| subcommand.mut_args(take_negative_values))
        .mut_subcommand("run", |run| run.mut_args(hide_if_advanced));
    // Adds the `help` command.
    command.build();
    let style = *command.get_styles().get_header();
    let heading = |title: &str| format!("{style}{title}:{style:#}\n");
    let literal = *command.get_styles().get_literal();
    let row = |name: &str, width: usize, text: &str| {
        terminal::wrap(&format!("  {literal}{name:width$}{literal:#}  "), text) + "\n"
    };

    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    let shows_all = arguments.iter().skip(1).any(|word| word == "--help" || word == "help");
    let is_shown = |name: &&str| shows_all || BASIC_COMMANDS.contains(name);
    let shown = GROUPS.iter().flat_map(|(_, names)| *names).copied().filter(is_shown);
    let width = shown.map(str::len).max().unwrap_or(0);
    for (title, names) in GROUPS {
        let names = Vec::from_iter(names.iter().copied().filter(is_shown));
        if names.is_empty() {
            continue;
        }
        template += &heading(title);
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = match subcommand.get_name() {
                "help" => "Print the help of a command".to_owned(),
                _ => subcommand.get_about().map(ToString::to_string).unwrap_or_default(),
            };
            template += &row(subcommand.get_name(), width, &about);
        }
        template += "\n";
    }
    if !shows_all {
        template += "`zipnet-sim --help` lists all commands.\n\n";
    }
    template += &(heading("Options") + "{options}\n");
    for (title, codes) in
        [("Exit codes (first match wins)", RESULT_CODES), ("Exit codes before anything runs", USAGE_CODES)]
    {
        template += &format!("\n{}", heading(title));
        template.extend(codes.iter().map(|(code, meaning)| row(&format!("{code:>2}"), 2, meaning)));
    }
    template += &format!("\n{}  zipnet-sim run --builtin cold-start\n", heading("Get started"));
    command.help_template(template)
}

fn hide_if_advanced(argument: Arg) -> Arg {
    let is_advanced = argument.get_long().is_some_and(|name| ADVANCED_FLAGS.contains(&name));
    argument.hide_short_help(is_advanced)
}

/// Otherwise clap takes the `-1` of `--seed -1` for a flag, and suggests `-- -1`, which does not work either.
fn take_negative_values(argument: Arg) -> Arg {
    if argument.is_positional() || !argument.get_action().takes_values() {
        return argument;
    }
    let is_numeric =
        argument.get_value_names().into_iter().flatten().any(|name| NUMERIC.contains(&name.as_str()));
    argument.allow_negative_numbers(true).allow_hyphen_values(is_numeric)
}

/// The value of `--color`. Help and usage errors are printed before clap would return it.
fn color(arguments: &[OsString]) -> ColorChoice {
    let words: Vec<_> =
        arguments.iter().map(|word| word.to_string_lossy()).take_while(|word| word != "--").collect();
    let value = words.windows(2).rev().find_map(|pair| {
        pair[1].strip_prefix("--color=").or_else(|| (pair[0] == "--color").then_some(&*pair[1]))
    });
    value.and_then(|value| ColorChoice::from_str(value, false).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use zipnet_reports_format::Exit;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let command = complete(Cli::command(), &[]);
        let visible = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
        let mut commands: Vec<_> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands, "GROUPS in cli/help.rs must list each command once");
    }

    #[test]
    fn the_short_help_selects_only_what_exists() {
        let command = complete(Cli::command(), &[]);
        assert!(BASIC_COMMANDS.iter().all(|name| command.find_subcommand(name).is_some()));
        let flags = command.find_subcommand("run").unwrap().get_arguments();
        assert_eq!(flags.filter(|flag| flag.is_hide_short_help_set()).count(), ADVANCED_FLAGS.len());
    }

    #[test]
    fn examples_parse_and_fit_80_columns() {
        // This crate does not have the built-in scenarios.
        let any_name = |flag: Arg| match flag.get_id().as_str() {
            "builtin" => flag.value_parser(clap::value_parser!(String)),
            _ => flag,
        };
        let command = complete(Cli::command(), &[]).mut_subcommands(|command| command.mut_args(any_name));
        let texts: Vec<_> =
            command.get_subcommands().filter_map(Command::get_long_about).map(ToString::to_string).collect();
        let lines = texts.iter().flat_map(|text| text.lines());
        let examples: Vec<_> = lines.filter(|line| line.starts_with("Example: ")).collect();
        assert!(!examples.is_empty());
        for example in examples {
            assert!(example.len() <= 80, "{example}");
            if let Err(error) = command.clone().try_get_matches_from(example.split(' ').skip(1)) {
                panic!("{example}\n{error}");
            }
        }
    }

    #[test]
    fn every_exit_code_is_listed_in_its_order() {
        let exit =
            |(code, _): &(&str, &str)| Exit::ALL.into_iter().find(|exit| exit.code().to_string() == *code);
        let listed: Vec<_> = USAGE_CODES.iter().chain(RESULT_CODES).filter_map(exit).collect();
        assert_eq!(listed.len(), Exit::ALL.len());
        assert!(listed.is_sorted_by(|first, second| first.outranks(*second)));
    }
}
