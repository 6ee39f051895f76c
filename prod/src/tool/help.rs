//! The top-level help of `zipnet`, in which the commands are grouped by task. `-h` fits on one screen, and `--help` lists
//! every command.

use clap::Command;

/// The groups of commands, in the order of the help.
const GROUPS: &[(&str, &[&str])] = &[
    ("Take part", &["join", "publish", "tail"]),
    ("Try it on this machine", &["local", "bench"]),
    ("Set up and change an instance", &["init", "deployment", "descriptor", "keys", "compat"]),
    ("Inspect a running node", &["status", "health", "wait", "nodes", "members", "rounds", "parts", "plan"]),
    ("Control a running node", &["stop", "leave", "retire", "transfer-leadership", "approve", "refuse"]),
    ("Manage a state folder", &["backup", "restore", "wipe"]),
    ("Archive and verify", &["archive", "receipt", "evidence", "audit"]),
    ("About this program", &["build-info", "completions", "man"]),
];

/// The commands that `-h` shows, each with a summary that fits in one line of 80 columns.
const BASIC_COMMANDS: &[(&str, &str)] = &[
    ("join", "Take part as a member, and read and write on a local web page"),
    ("publish", "Publish a message through a running client"),
    ("tail", "Print the messages of an instance"),
    ("local", "Run a complete instance until Ctrl-C"),
    ("deployment", "Set up, change, check and install an instance's nodes"),
    ("status", "Show the status of a node, and why rounds have stalled"),
];

/// Clap lists all subcommands under one heading, so each group is rendered as a command of its own.
pub(super) fn grouped(command: Command) -> Command {
    let style = *command.get_styles().get_header();
    let heading = |title: &str| format!("{style}{title}:{style:#}\n");
    let list = |summary: fn(&Command) -> Option<Command>| {
        let mut sections = Vec::new();
        for (title, names) in GROUPS {
            let commands = names.iter().filter_map(|name| command.find_subcommand(name));
            let summaries = Vec::from_iter(commands.filter_map(summary));
            if !summaries.is_empty() {
                sections.push(format!("{}  {}", heading(title), rows(summaries)));
            }
        }
        sections.join("\n\n")
    };

    // Clap chooses between the two lists, as it does between the two texts after the options.
    let options = heading("Options");
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{{before-help}}{options}{{options}}{{after-help}}"
    );
    let [short, long] = [short_summary, long_summary].map(list);
    command.before_help(short).before_long_help(long).help_template(template)
}

fn short_summary(command: &Command) -> Option<Command> {
    let (name, about) = BASIC_COMMANDS.iter().find(|(name, _)| *name == command.get_name())?;
    Some(Command::new(*name).about(*about))
}

fn long_summary(command: &Command) -> Option<Command> {
    if command.is_hide_set() {
        return None;
    }
    let about = command.get_about().cloned().unwrap_or_default();
    Some(Command::new(command.get_name().to_owned()).about(about))
}

fn rows(summaries: Vec<Command>) -> String {
    let mut group = Command::new("zipnet")
        .max_term_width(super::HELP_WIDTH_MAX)
        .disable_help_subcommand(true)
        .subcommands(summaries)
        .help_template("{subcommands}");
    group.render_help().ansi().to_string().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::BASIC_COMMANDS;
    use crate::tool::command;

    #[test]
    fn the_short_help_fits_on_one_screen() {
        for arguments in [&["zipnet"][..], &["zipnet", "-h"]] {
            let help = help(arguments);
            // The prompt takes the last of 24 lines.
            assert!(help.lines().count() <= 23, "{help}");
            assert!(help.lines().all(|line| line.len() <= 80), "{help}");
            assert!(BASIC_COMMANDS.iter().all(|(name, _)| lists(&help, name)), "{help}");
            assert!(help.contains("`zipnet --help` lists all commands"), "{help}");
        }
    }

    #[test]
    fn the_long_help_lists_every_command() {
        for arguments in [["zipnet", "--help"], ["zipnet", "help"]] {
            let help = help(&arguments);
            for subcommand in command().get_subcommands().filter(|it| !it.is_hide_set()) {
                assert!(lists(&help, subcommand.get_name()), "{} is not in:\n{help}", subcommand.get_name());
            }
            assert!(help.contains("Exit codes"), "{help}");
        }
    }

    fn help(arguments: &[&str]) -> String {
        let parsed = command().try_get_matches_from(arguments);
        parsed.expect_err("clap returns the help as an error").to_string()
    }

    fn lists(help: &str, name: &str) -> bool {
        help.contains(&format!("\n  {name} "))
    }
}
