//! The command line of a node: a flag for every variable of its role.

use std::borrow::Cow;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command};
use console::Term;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use textwrap::{Options, WordSplitter};
use zipnet_core::types::id::Role;
use zipnet_facts::variable::Holds;
use zipnet_facts::{ExitCode, VARIABLES, Variable};
use zipnet_node::config::{PeerAddress, is_harmless, is_hidden, is_plain_name, parse_peer_addresses};

/// What is printed behind the flags.
fn after_help() -> String {
    let code = |code: &ExitCode| format!("\n  {:>2}  {}", code.number(), code.sentence());
    format!(
        "Every flag is also an environment variable: --round-period is ZIPNET_ROUND_PERIOD.\nPrecedence, \
         highest first: flags, variables, the --config file, systemd credentials.\n\nExit codes:{}",
        ExitCode::ALL.iter().map(code).collect::<String>()
    )
}

/// The variables that a role reads.
pub fn variables(role: Role) -> impl Iterator<Item = &'static Variable> {
    VARIABLES.iter().filter(move |variable| variable.roles.contains(&role))
}

/// The flag that stands for a variable: `ZIPNET_ROUND_PERIOD` is `round-period`, and `RUST_LOG` is `log`.
fn flag(variable: &Variable) -> String {
    let name = variable.name.trim_start_matches("ZIPNET_").trim_start_matches("RUST_");
    name.to_ascii_lowercase().replace('_', "-")
}

/// A flag for a variable, without what it says of itself.
#[must_use]
pub fn argument(variable: &Variable) -> Arg {
    Arg::new(variable.name).long(flag(variable)).value_name(variable.holds.placeholder())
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
    let mut command = Command::new(name)
        .about(what)
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(after_help())
        .max_term_width(110)
        .args_override_self(true)
        .subcommand(
            Command::new("check")
                .about("Check the configuration and report what a start would do, without changing anything"),
        )
        .subcommand(
            Command::new("config")
                .about("Inspect the configuration")
                .subcommand_required(true)
                .arg_required_else_help(true)
                .subcommand(
                    Command::new("show").about("Print the configuration without secrets").arg(
                        switch("origin")
                            .help("Show where each value comes from"),
                    ),
                ),
        )
        .subcommand(
            Command::new("keys")
                .about("Inspect this node's keys")
                .subcommand_required(true)
                .arg_required_else_help(true)
                .subcommand(
                    Command::new("id")
                        .about("Print the peer id derived from the secret and the instance name; needs the same secrets as a start"),
                ),
        )
        // Its format is that of the lines.
        .subcommand(Command::new("build-info").about(ABOUT_BUILD))
        .subcommand(completions_command())
        .subcommand(man_command());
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
        option("config", "FILE")
            .global(true)
            .value_parser(clap::value_parser!(PathBuf))
            .help("Configuration file with one NAME=value per line; the variable is ZIPNET_CONFIG"),
    );
    if role == Role::Client {
        command = command.arg(switch("stdin").help(
            "Publish each line of standard input, print its outcome, and exit after the last line. Exiting \
             then identifies the author, so prefer zipnet publish",
        ));
        command = command.arg(
            duration_option("within")
                .requires("stdin")
                .help("With --stdin: deadline for each line, such as 60s [default: none]"),
        );
    }
    command
}

/// What `build-info` does, which every binary has.
const ABOUT_BUILD: &str = "Print the versions and parameters of this binary";

/// `build-info` of a command without a format of its own.
#[must_use]
pub fn about_command() -> Command {
    Command::new("build-info").about(ABOUT_BUILD).arg(format_argument())
}

/// `--name VALUE`.
pub fn option(name: &'static str, value_name: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value_name)
}

/// `--name`, without a value.
pub fn switch(name: &'static str) -> Arg {
    Arg::new(name).long(name).action(ArgAction::SetTrue)
}

/// `--name TIME`, parsed by `duration`.
pub fn duration_option(name: &'static str) -> Arg {
    option(name, "TIME").value_parser(duration)
}

/// Whether `--format json` was given.
pub fn is_json(matches: &ArgMatches) -> bool {
    matches.get_one::<String>("format").is_some_and(|format| format == "json")
}

/// `--format human|json`.
#[must_use]
pub fn format_argument() -> Arg {
    option("format", "FORMAT")
        .value_parser(PossibleValuesParser::new(["human", "json"]))
        .default_value("human")
        .help("Output format")
}

/// The command that prints manual pages.
#[must_use]
pub fn man_command() -> Command {
    let into = option("into", "FOLDER");
    Command::new("man")
        .about("Print the manual page")
        .arg(into.help("Write the pages to this folder instead, one for each subcommand"))
}

/// `completions`, which every binary has.
#[must_use]
pub fn completions_command() -> Command {
    Command::new("completions").about("Print a shell completion script").arg(
        Arg::new("shell")
            .required(true)
            .value_name("SHELL")
            .value_parser(clap::value_parser!(clap_complete::Shell)),
    )
}

/// Prints completions or the manual page, if that was asked for.
#[must_use]
pub fn print_generated(mut command: Command, matches: &ArgMatches) -> bool {
    let mut text = Vec::new();
    match matches.subcommand() {
        Some(("completions", matches)) => {
            let shell: clap_complete::Shell = *matches.get_one("shell").expect("it is required");
            let name = command.get_name().to_owned();
            clap_complete::generate(shell, &mut command, name, &mut text);
        }
        Some(("man", matches)) if matches.contains_id("into") => {
            let folder = matches.get_one::<String>("into").expect("it is there");
            if let Err(reason) = clap_mangen::generate_to(command, folder) {
                say(&format!("error: failed to write the manual pages into {folder}: {reason}"));
                std::process::exit(ExitCode::Failed.number().into());
            }
        }
        Some(("man", _)) => {
            clap_mangen::Man::new(command).render(&mut text).expect("writing to a vector does not fail");
        }
        _ => return false,
    }
    print(&String::from_utf8_lossy(&text));
    true
}

/// Reads the command line.
///
/// # Errors
/// The code to exit with, which is [`ExitCode::Stopped`] if help was asked for. What there is to say has been said.
pub fn parse(command: Command) -> Result<ArgMatches, ExitCode> {
    command.try_get_matches().map_err(|mut refusal| {
        hide_stray(&mut refusal);
        let asked_for_help = !refusal.use_stderr();
        if !asked_for_help && std::env::args_os().any(|argument| is_confidential(&argument)) {
            // Whatever is not understood may be a part of it.
            say(&format!(
                "error: {}. The arguments are not shown, because one is a secret or a message: quote a value that has \
                 spaces, write flags like --secret, or use --secret-file",
                refusal.kind()
            ));
        } else if asked_for_help || refusal.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
            note(refusal.print());
        } else {
            say(refusal.to_string().trim_end());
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

/// Whether an argument is the flag or the variable of what is printed nowhere, with its value or before it.
fn is_confidential(argument: &std::ffi::OsStr) -> bool {
    let argument = argument.to_string_lossy();
    let (name, has_value) = argument.split_once('=').map_or((&*argument, false), |(name, _)| (name, true));
    let upper = name.to_ascii_uppercase();
    let holds = upper.contains("SECRET") || upper.contains("MESSAGE");
    // What looks like a variable belongs in front of the command.
    let is_named = if name.starts_with("--") {
        !["-file", "-derivation", "-bytes"].iter().any(|end| name.ends_with(end))
    } else {
        has_value || is_plain_name(name)
    };
    holds && is_named
}

/// Takes what may be a secret in the wrong place out of a refusal: what is no flag and no word, and long values.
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
        // It repeats the same.
        refusal.remove(ContextKind::Suggested);
    }
}

/// Whether this is a flag, or as short and plain as the name of a command.
fn is_word(given: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte == b'-';
    given.starts_with('-') || given.len() <= 16 && given.bytes().all(plain)
}

/// What has become of data that was to be printed: why it could not be, the first time.
static FAILURE: Mutex<Option<io::Error>> = Mutex::new(None);

fn failure() -> MutexGuard<'static, Option<io::Error>> {
    FAILURE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn note(printed: io::Result<()>) {
    if let Err(reason) = printed {
        failure().get_or_insert(reason);
    }
}

/// Prints data. Whether it could be is asked for at the end, by [`finish`], and by whoever prints without one.
pub fn print(text: &str) {
    let mut to = io::stdout().lock();
    note(to.write_all(text.as_bytes()).and_then(|()| to.flush()));
}

/// The same on a thread that may wait for its reader.
pub async fn print_patiently(text: String) {
    tokio::task::spawn_blocking(move || print(&text)).await.unwrap_or_default();
}

/// Whether nothing more can be printed: the reader went away, or has no room.
#[must_use]
pub fn is_cut_off() -> bool {
    failure().is_some() || has_no_reader()
}

/// Waits until nothing more can be printed.
pub async fn cut_off() {
    while !is_cut_off() {
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Whether the other end of the pipe that standard output may be is closed.
fn has_no_reader() -> bool {
    let stdout = io::stdout();
    let mut looked_at = [PollFd::new(stdout.as_fd(), PollFlags::empty())];
    let looked = poll(&mut looked_at, PollTimeout::ZERO);
    looked.is_ok() && looked_at[0].revents().is_some_and(|seen| seen.contains(PollFlags::POLLERR))
}

/// The exit code of a command that would have ended with `code`. A reader that went away has seen enough; if data could
/// not be printed for another reason, that is said, and it is an error.
#[must_use]
pub fn finish(code: u8) -> u8 {
    match &*failure() {
        Some(reason) if reason.kind() != io::ErrorKind::BrokenPipe => {
            say(&format!("error: failed to print: {reason}"));
            if code == 0 { 1 } else { code }
        }
        Some(_) | None => code,
    }
}

/// Says what is wrong, or worth knowing.
pub fn say(text: &str) {
    let text = fitted(&Term::stderr(), &tame(text));
    let mut to = io::stderr().lock();
    // Nobody is left to tell that nothing can be said.
    drop(to.write_all(format!("{text}\n").as_bytes()).and_then(|()| to.flush()));
}

/// Wraps long lines at spaces if `stream` is a terminal. Pipes and files get whole lines.
#[must_use]
pub fn fitted(stream: &Term, text: &str) -> String {
    stream.size_checked().map_or_else(|| text.to_owned(), |(_, columns)| wrapped(text, columns.into()))
}

fn wrapped(text: &str, columns: usize) -> String {
    // Peer ids, paths and names such as `server-1` stay in one piece.
    let options = Options::new(columns).subsequent_indent("  ").break_words(false);
    let options = options.word_splitter(WordSplitter::NoHyphenation);
    Vec::from_iter(text.split('\n').map(|line| textwrap::fill(line, &options))).join("\n")
}

/// A text without what acts on a terminal: files and others that it quotes are not trusted with it.
#[must_use]
pub fn tame(text: &str) -> Cow<'_, str> {
    let acts = |c: char| is_hidden(c) && !matches!(c, '\n' | '\t');
    if !text.contains(acts) {
        return Cow::Borrowed(text);
    }
    let mut tamed = String::with_capacity(text.len());
    for c in text.chars() {
        if acts(c) { tamed.extend(c.escape_unicode()) } else { tamed.push(c) }
    }
    Cow::Owned(tamed)
}

/// The name of the command of a role.
#[must_use]
pub fn binary(role: Role) -> String {
    format!("zipnet-{}", role.name())
}

/// Reads the value of a flag that takes a time.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let time = zipnet_node::config::parse_duration(text).filter(|time| *time <= TIME_MAX);
    time.ok_or_else(|| "expected a duration like 500ms, 60s or 2m, up to a year (525600m)".to_owned())
}

/// A flag with a list of peers, in any form that `ZIPNET_SERVERS` takes. Addresses are ignored.
#[deprecated = "use `peer_list`, which accepts every list that a node accepts"]
pub fn peers(name: &'static str) -> Arg {
    let peer = |text: &str| {
        zipnet_node::config::parse_peer_address(text.trim())
            .map(|named| named.peer)
            .map_err(|form| format!("write {form}"))
    };
    option(name, "PEERS").action(ArgAction::Append).value_delimiter(',').value_parser(peer)
}

/// A flag with a list of peers, parsed as a node parses its variables. Read it with [`listed`].
pub fn peer_list(name: &'static str) -> Arg {
    let parser = |text: &str| parse_peer_addresses(text).map_err(|form| format!("write {form}"));
    option(name, "PEERS").action(ArgAction::Append).value_parser(parser)
}

/// The peers of a [`peer_list`].
pub fn listed<'a>(matches: &'a ArgMatches, name: &str) -> impl Iterator<Item = &'a PeerAddress> + use<'a> {
    matches.get_many::<Vec<PeerAddress>>(name).into_iter().flatten().flatten()
}

/// The longest time that is waited for anything.
const TIME_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_wrapped_between_words() {
        let text = "a   b\nnote: stop server-1 0123456789abcdef\n";
        assert_eq!(wrapped(text, 12), "a   b\nnote: stop\n  server-1\n  0123456789abcdef\n");
    }

    #[test]
    fn times_are_limited_to_a_year() {
        assert_eq!(duration("525600m"), Ok(TIME_MAX));
        assert_eq!(duration("8759h59m59.5s500ms"), Ok(TIME_MAX));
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
        let flag = |name| flag(Variable::named(name).expect("it is a variable"));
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
    fn terminals_are_not_acted_on() {
        assert_eq!(tame("a\tb\nc"), "a\tb\nc");
        assert_eq!(tame("a\x1b[2J\r\u{202e}b"), "a\\u{1b}[2J\\u{d}\\u{202e}b");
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
