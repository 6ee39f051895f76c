//! The command line of a node, with a flag for every variable of its role, and the parsing that all programs share.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgMatches, Args as _, Command, FromArgMatches, Subcommand as _};
use zipnet_core::types::id::Role;
use zipnet_facts::variable::Holds;
use zipnet_facts::{ExitCode, pasted};
pub use zipnet_flags::{Output, Peers, argument, duration, long_duration, peers, variables};
use zipnet_link::config::{is_harmless, is_plain_name};

use crate::terminal;

/// The end of the help text.
fn after_help() -> String {
    let code = |code: &ExitCode| format!("\n  {:>2}  {}", code.number(), code.sentence());
    format!(
        "Every flag is also an environment variable: --round-period is ZIPNET_ROUND_PERIOD.\nPrecedence, \
         highest first: flags, variables, the --config file, systemd credentials.\n\nExit codes:{}",
        ExitCode::ALL.iter().map(code).collect::<String>()
    )
}

/// The whole command line of a node.
#[must_use]
pub fn command(role: Role) -> Command {
    let (name, what) = match role {
        Role::Server => ("zipnet-server", "Runs a committee server of a zipnet instance"),
        Role::Aggregator => ("zipnet-aggregator", "Runs the aggregator of a zipnet instance"),
        Role::Client => (
            "zipnet-client",
            "Runs a client of a zipnet instance: publishes messages, or sends cover traffic",
        ),
    };
    let mut command = Action::augment_subcommands(Command::new(name))
        .about(what)
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(after_help())
        .max_term_width(110)
        .args_override_self(true);
    for variable in variables(role) {
        let help = match variable.default() {
            Some(default) => format!("{} [default: {default}]", variable.help),
            None => variable.help.to_owned(),
        };
        let argument = argument(variable).help(help).global(true);
        command = command.arg(match variable.holds {
            Holds::Format => argument.value_parser(PossibleValuesParser::new(["human", "json"])),
            Holds::Platform => argument.value_parser(PossibleValuesParser::new(["tdx", "none"])),
            Holds::Derivation => argument.value_parser(PossibleValuesParser::new(["standard", "legacy"])),
            Holds::Flag => argument.num_args(0..=1).require_equals(true).default_missing_value("true"),
            _ => argument,
        });
    }
    command = command.arg(
        Arg::new("config")
            .long("config")
            .value_name("FILE")
            .global(true)
            .value_parser(clap::value_parser!(PathBuf))
            .help("Configuration file with one NAME=value per line; the variable is ZIPNET_CONFIG"),
    );
    if role == Role::Client { StdinFlags::augment_args(command).about(what) } else { command }
}

/// What a node's binary can do besides running its node.
#[derive(clap::Subcommand)]
pub(crate) enum Action {
    /// Check the settings, ports and state folder for problems, without starting the node or changing its state.
    Check,
    /// Inspect the configuration.
    #[command(subcommand)]
    Config(ConfigAction),
    /// Inspect this node's keys.
    #[command(subcommand)]
    Keys(KeysAction),
    // It takes its format from the flag that sets the log format.
    #[command(about = ABOUT_BUILD)]
    BuildInfo,
    #[command(flatten)]
    Generated(Generated),
}

#[derive(clap::Subcommand)]
pub(crate) enum ConfigAction {
    /// Print the configuration without secrets.
    Show {
        /// Show where each value comes from.
        #[arg(long)]
        origin: bool,
    },
}

#[derive(clap::Subcommand)]
pub(crate) enum KeysAction {
    /// Print the peer id that the node derives from ZIPNET_SECRET; needs all settings that the node requires to start.
    Id,
}

/// The flags that only a client has.
#[derive(clap::Args, Default)]
pub(crate) struct StdinFlags {
    /// Publish each line of standard input, print its outcome, and exit after the last line. Exiting then identifies
    /// the author, so prefer zipnet publish.
    #[arg(long)]
    pub(crate) stdin: bool,
    /// With --stdin: deadline for each line, such as 60s [default: none]
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "stdin")]
    pub(crate) within: Option<Duration>,
}

/// The help text of `build-info`.
pub const ABOUT_BUILD: &str =
    "Print this binary's version, commit, format versions and default round parameters";

/// The commands that every binary has, and whose output is made from its command line.
#[derive(Debug, clap::Subcommand)]
pub enum Generated {
    /// Print a shell completion script.
    Completions {
        /// The shell that reads it.
        shell: clap_complete::Shell,
    },
    /// Print the manual page.
    Man {
        /// Write the pages to this folder instead, one for each subcommand.
        #[arg(long, value_name = "FOLDER")]
        into: Option<PathBuf>,
    },
}

impl Generated {
    /// Prints or writes the result for this command line, and returns the exit code.
    #[must_use]
    pub fn print(&self, mut command: Command) -> ExitCode {
        let mut text = Vec::new();
        match self {
            Self::Completions { shell } => {
                let name = command.get_name().to_owned();
                clap_complete::generate(*shell, &mut command, name, &mut text);
            }
            Self::Man { into: Some(folder) } => {
                if let Err(reason) = clap_mangen::generate_to(command, folder) {
                    let folder = folder.display();
                    terminal::to_stderr(&format!(
                        "error: failed to write the manual pages into {folder}: {reason}"
                    ));
                    return ExitCode::Failed;
                }
            }
            Self::Man { into: None } => {
                clap_mangen::Man::new(command).render(&mut text).expect("writing to a vector does not fail");
            }
        }
        terminal::raw_to_stdout(&String::from_utf8_lossy(&text));
        ExitCode::Stopped
    }
}

/// The arguments in a command line that was parsed with their definition.
///
/// # Panics
/// If it was parsed with another one.
#[must_use]
pub fn typed<T: FromArgMatches>(matches: &ArgMatches) -> T {
    T::from_arg_matches(matches).expect("the command line was parsed with this definition")
}

/// Parses the command line, without echoing an argument that may be a secret.
///
/// # Errors
/// The exit code, after the error or the help has been printed. It is [`ExitCode::Stopped`] for help.
pub fn parse(command: Command) -> Result<ArgMatches, ExitCode> {
    command.try_get_matches().map_err(|mut refusal| {
        hide_stray(&mut refusal);
        let asked_for_help = !refusal.use_stderr();
        if !asked_for_help && std::env::args_os().any(|argument| is_confidential(&argument)) {
            // Any argument that was not understood may be a part of the secret or message.
            terminal::to_stderr(&format!(
                "error: {}. The arguments are not shown, because one is a secret or a message: quote a value that has \
                 spaces, write flags like --secret, or use --secret-file",
                refusal.kind()
            ));
        } else if asked_for_help || refusal.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
            terminal::record_failure(refusal.print());
        } else {
            terminal::to_stderr(refusal.to_string().trim_end());
        }
        let has_artifact = |argument: std::ffi::OsString| argument.to_string_lossy().contains(pasted::is_artifact);
        if !asked_for_help && std::env::args_os().skip(1).any(has_artifact) {
            terminal::to_stderr("note: an argument has an invisible character or a no-break space: retype it");
        }
        match refusal.kind() {
            _ if asked_for_help => ExitCode::Stopped,
            ErrorKind::InvalidValue
            | ErrorKind::ValueValidation
            | ErrorKind::NoEquals
            | ErrorKind::TooManyValues
            | ErrorKind::TooFewValues
            | ErrorKind::WrongNumberOfValues
            | ErrorKind::InvalidUtf8
            | ErrorKind::MissingRequiredArgument => ExitCode::Config,
            _ => ExitCode::Usage,
        }
    })
}

/// Whether an argument is the flag or variable of a secret or a message, with or without its value.
fn is_confidential(argument: &std::ffi::OsStr) -> bool {
    let argument = argument.to_string_lossy();
    let (name, has_value) = argument.split_once('=').map_or((&*argument, false), |(name, _)| (name, true));
    let upper = name.to_ascii_uppercase();
    let holds = upper.contains("SECRET") || upper.contains("MESSAGE");
    // A variable that was meant to precede the command counts too.
    let is_named = if name.starts_with("--") {
        !["-file", "-derivation", "-bytes"].iter().any(|end| name.ends_with(end))
    } else {
        has_value || is_plain_name(name)
    };
    holds && is_named
}

/// Removes a possibly misplaced secret from an error: an argument that is neither a flag nor a word, or a long value.
fn hide_stray(refusal: &mut clap::Error) {
    let kind = match refusal.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    let Some(ContextValue::String(given)) = refusal.get(kind) else { return };
    let is_shown = if kind == ContextKind::InvalidValue { is_harmless(given) } else { is_word(given) };
    if !is_shown {
        refusal.insert(kind, ContextValue::String("(not shown)".to_owned()));
        // The suggestion would repeat the argument.
        refusal.remove(ContextKind::Suggested);
    }
}

/// Whether this is a flag, or as short and plain as the name of a command.
fn is_word(given: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte == b'-';
    given.starts_with('-') || given.len() <= 16 && given.bytes().all(plain)
}

/// The name of a role's program.
#[must_use]
pub fn binary(role: Role) -> String {
    format!("zipnet-{}", role.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_limited_to_a_year() {
        assert_eq!(duration("525600m"), Ok(Duration::from_secs(365 * 24 * 60 * 60)));
        assert_eq!(duration("8759h59m59.5s500ms"), Ok(Duration::from_secs(365 * 24 * 60 * 60)));
        assert!(
            ["525601m", "18446744073709551615s", "307445734561825860m"]
                .iter()
                .all(|text| duration(text).is_err())
        );
    }

    #[test]
    fn every_variable_has_a_flag() {
        for role in Role::ALL {
            command(role).debug_assert();
        }
        let flag = |name| {
            argument(zipnet_facts::variable::Variable::named(name).unwrap()).get_long().unwrap().to_owned()
        };
        assert_eq!([flag("ZIPNET_ROUND_PERIOD"), flag("RUST_LOG")], ["round-period", "log"]);
    }

    #[test]
    fn no_command_has_two_flags_of_one_name() {
        fn look(command: &Command, path: &str) {
            let mut flags: Vec<_> = command.get_arguments().filter_map(Arg::get_long).collect();
            flags.sort_unstable();
            assert!(flags.is_sorted_by(|one, other| one < other), "{path}: {flags:?}");
            command.get_subcommands().for_each(|sub| look(sub, &format!("{path} {}", sub.get_name())));
        }
        for role in Role::ALL {
            let mut command = command(role);
            command.build();
            look(&command, &binary(role));
        }
    }

    #[test]
    fn what_holds_a_secret_or_a_message_is_known_by_its_name() {
        for argument in
            ["--secret", "--committee-secret=x", "--secrets", "ZIPNET_SECRET=x", "secret=x", "--message"]
        {
            assert!(is_confidential(argument.as_ref()), "{argument}");
        }
        for argument in [
            "--secret-file=x",
            "--max-message-bytes",
            "--servers",
            "check",
            "messages",
            "/run/secrets/release",
            "secret.json",
        ] {
            assert!(!is_confidential(argument.as_ref()), "{argument}");
        }
    }

    #[test]
    fn flags_of_other_roles_do_not_exist() {
        let refused = command(Role::Client).try_get_matches_from(["zipnet-client", "--round-period", "3s"]);
        assert_eq!(refused.expect_err("a server's").kind(), ErrorKind::UnknownArgument);
    }
}
