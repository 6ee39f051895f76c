//! Finds the mistakes in a scenario's commands that need no run. Those of `zipnet` are parsed with its own definitions.

use std::collections::BTreeMap;

use clap::Parser as _;
use clap::error::ErrorKind;
use zipnet_core::types::id::Role;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::command::{Call, Command};
use zipnet_scenarios_format::scenario::Place;

use super::expansion::{Machine, POSITION, conventions, id_variable};
use super::systemctl::Request;
use super::utilities::{self, PROGRAMS};
use crate::site::cast::instance_of;
use crate::site::shells::Zipnet;

/// A command that cannot work.
#[derive(Debug)]
pub struct Mistake {
    /// Where its action is.
    pub place: Place,
    /// What would be valid.
    pub expected: String,
    /// What is there.
    pub found: String,
}

/// The mistakes in the commands of all steps.
#[must_use]
pub fn check_commands(scenario: &Scenario) -> Vec<Mistake> {
    // It stands for the ids and fingerprints that only a run knows.
    let digits = "ab".repeat(32);
    let mut variables = conventions(&instance_of(scenario.main()), "server-1", Role::Server);
    for deployment in &scenario.deployments {
        let nodes = Role::ALL
            .into_iter()
            .flat_map(|role| (1..=deployment.count(role)).map(move |n| format!("{role}{n}")));
        variables
            .extend(nodes.map(|node| (id_variable(&format!("{}{node}", deployment.name)), digits.clone())));
    }
    variables.insert(POSITION.to_owned(), digits.clone());
    if scenario.is_founded_by_commands() {
        variables.insert("fingerprint".to_owned(), digits.clone());
    }
    let mut machine = Machine { root: "/".into(), shared: "/".into(), variables, addresses: BTreeMap::new() };

    let mut mistakes = Vec::new();
    for (place, command) in
        scenario.scripts().flat_map(|(place, script)| script.0.iter().map(move |it| (place, it)))
    {
        if let Err(expected) = check(&mut machine, command) {
            mistakes.push(Mistake { place, expected, found: format!("`{}`", command.on_one_line()) });
        }
        let captured = command.output.iter().filter_map(|pattern| pattern.variable());
        machine.variables.extend(captured.map(|name| (name.to_owned(), digits.clone())));
    }
    mistakes
}

/// The error says what was expected.
fn check(machine: &mut Machine, command: &Command) -> Result<(), String> {
    for call in &command.calls {
        let unset =
            |reason| format!("variables that a convention, an assignment or `<name>` has set ({reason})");
        let words = machine.expand_without_files(call).map_err(unset)?;
        call.redirect
            .iter()
            .try_for_each(|redirect| machine.expand_word(&redirect.path).map(drop))
            .map_err(unset)?;
        match call.assignment().and_then(|_| words[0].split_once('=')) {
            Some((name, value)) => drop(machine.variables.insert(name.to_owned(), value.to_owned())),
            None => check_program(call, &words)?,
        }
    }
    Ok(())
}

fn check_program(call: &Call, words: &[String]) -> Result<(), String> {
    let arguments = &words[1..];
    match words[0].as_str() {
        "zipnet" => check_zipnet(call, words),
        "systemctl" => Request::parse(arguments).map(drop),
        "sleep" => utilities::duration(arguments).map(drop).ok_or_else(|| "one duration".to_owned()),
        "ssh" => Err("a prompt that names the machine, in place of `ssh`".to_owned()),
        "cd" => Err("paths in place of `cd`".to_owned()),
        program if program.contains(['/', '=']) || program.starts_with('-') => {
            Err("the plain name of a program as the first word".to_owned())
        }
        program => {
            let Some((_, letters, least)) = PROGRAMS.iter().find(|(name, ..)| *name == program) else {
                let names = PROGRAMS.map(|(name, ..)| name).join(", ");
                return Err(format!("zipnet, systemctl, sleep, {names}, or else the line in `by_hand`"));
            };
            let (flags, others) = utilities::split_flags(arguments);
            let is_valid = flags.chars().all(|flag| letters.contains(flag)) && others.len() >= *least;
            is_valid
                .then_some(())
                .ok_or_else(|| format!("at least {least} arguments, and no other flags than -{letters}"))
        }
    }
}

fn check_zipnet(call: &Call, words: &[String]) -> Result<(), String> {
    let parsed = Zipnet::try_parse_from(words).map_err(|error| {
        if error.kind() == ErrorKind::InvalidSubcommand
            && Zipnet::try_parse_from(&words[..2]).is_err_and(|it| it.kind() == error.kind())
        {
            return "a command of zipnet that is simulated, or else the line in `by_hand`".to_owned();
        }
        let text = error.to_string();
        let reason = text.split("Usage:").next().unwrap_or_default().trim_start_matches("error: ");
        let reason = reason.split("For more information").next().unwrap_or_default();
        format!("arguments that zipnet accepts ({})", Vec::from_iter(reason.split_whitespace()).join(" "))
    })?;
    let stays = match parsed {
        Zipnet::Join(join) => !join.install_service && join.request_to.is_none() && join.instance.is_none(),
        Zipnet::Operator(_) => words.iter().any(|word| word.starts_with("--watch")),
    };
    if stays && !call.must_fail {
        return Err(
            "a command that ends: `join` needs --install-service, and no command takes --watch".to_owned()
        );
    }
    Ok(())
}
