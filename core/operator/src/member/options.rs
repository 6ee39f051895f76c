//! Repeats a command's options in the commands that its error suggests. Without `--proxy`, a pasted one would connect
//! directly.

use std::collections::BTreeMap;
use std::path::Path;

use crate::shell::word;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use zipnet_facts::variable::PROXY;

/// The options that the member has typed, apart from the folder.
#[derive(Debug)]
pub struct Options {
    /// Each flag's name, and the words that repeat it.
    typed: Vec<(String, String)>,
}

impl FromArgMatches for Options {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut typed = Vec::new();
        for argument in super::Arguments::augment_args(Command::new("join")).get_arguments() {
            let id = argument.get_id().as_str();
            let Some(name) = argument.get_long().filter(|name| *name != "state-dir") else { continue };
            if matches.value_source(id) != Some(ValueSource::CommandLine) {
                continue;
            }

            if argument.get_action().takes_values() {
                for value in matches.get_raw(id).into_iter().flatten() {
                    typed.push((name.to_owned(), format!("--{name} {}", word(Path::new(value)))));
                }
            } else {
                typed.push((name.to_owned(), format!("--{name}")));
            }
        }

        Ok(Self { typed })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// They add no flag.
impl Args for Options {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl Options {
    /// The lines that continue a command, without the flags that it has or cannot take.
    pub fn except(&self, names: &[&str]) -> String {
        let kept = self.typed.iter().filter(|(name, _)| !names.contains(&name.as_str()));
        kept.map(|(_, words)| format!(" \\\n    {words}")).collect()
    }
}

/// The line that follows the commands, if any. The variable's value may hold a password, so it is not shown.
pub fn reminder(environment: &BTreeMap<String, String>) -> String {
    if environment.get(PROXY).is_some_and(|url| !url.is_empty()) {
        format!("\nSet {PROXY} again, because it was not stored.")
    } else {
        String::new()
    }
}
