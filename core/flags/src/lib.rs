//! The flags and value parsers that the node programs and the operators' commands share.

#![forbid(unsafe_code)]

pub mod digits;
pub mod table;

use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Arg, Command};
use zipnet_core::types::id::Role;
use zipnet_facts::duration::{Ambiguity, Invalid, parse_lenient};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_link::config::{PeerAddress, parse_peer_addresses};

/// The longest time that a flag takes.
const TIME_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The flag that stands for a variable: `ZIPNET_ROUND_PERIOD` is `round-period`, and `RUST_LOG` is `log`.
fn flag(variable: &Variable) -> String {
    let name = variable.name.trim_start_matches("ZIPNET_").trim_start_matches("RUST_");
    name.to_ascii_lowercase().replace('_', "-")
}

/// The flag for a variable, without a help text.
#[must_use]
pub fn argument(variable: &Variable) -> Arg {
    let argument = Arg::new(variable.name).long(flag(variable));
    if variable.name == zipnet_facts::variable::PROXY {
        argument.value_name("URL").value_parser(ProxyParser)
    } else {
        argument.value_name(variable.holds.placeholder())
    }
}

/// Refuses a proxy's URL that is empty or has credentials, with an error that does not repeat it.
#[derive(Clone)]
struct ProxyParser;

impl clap::builder::TypedValueParser for ProxyParser {
    type Value = String;

    fn parse_ref(
        &self,
        _: &Command,
        _: Option<&Arg>,
        value: &std::ffi::OsStr,
    ) -> Result<String, clap::Error> {
        let url = value.to_string_lossy();
        let refuse = |text| Err(clap::Error::raw(ErrorKind::ValueValidation, text));
        if url.contains('@') {
            return refuse(
                "--proxy cannot have a user or password, because other users of this\n\
                 machine can see flags: set the variable ZIPNET_PROXY instead\n",
            );
        }
        // An empty setting counts as unset, so a shell's unset variable would mean a direct connection.
        if url.is_empty() {
            return refuse("--proxy is empty: pass a URL like socks5://127.0.0.1:9050, or none\n");
        }
        Ok(url.into_owned())
    }
}

/// The flag `--format`.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Output {
    /// Output format.
    #[arg(long, default_value = "human")]
    format: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum Format {
    Human,
    Json,
}

impl Output {
    /// Whether `--format json` was given.
    #[must_use]
    pub fn is_json(self) -> bool {
        self.format == Format::Json
    }
}

/// Parses the value of a duration flag.
///
/// # Errors
/// If it is no duration, or longer than a year.
pub fn duration(text: &str) -> Result<Duration, String> {
    if let Some(ambiguity) = Ambiguity::of(text) {
        return Err(format!("it is ambiguous: {}", ambiguity.advice()));
    }
    let time = zipnet_link::config::parse_duration(text).filter(|time| *time <= TIME_MAX);
    time.ok_or_else(|| "expected a duration like 500ms, 60s, 2m or 7d, up to 365d".to_owned())
}

/// The variables that a role reads.
pub fn variables(role: Role) -> impl Iterator<Item = &'static Variable> {
    VARIABLES.iter().filter(move |variable| variable.roles.contains(&role))
}

/// Like [`duration`], without its upper limit.
///
/// # Errors
/// If it is no duration.
pub fn long_duration(text: &str) -> Result<Duration, String> {
    match parse_lenient(text) {
        Ok((time, None)) => Ok(time),
        Ok((_, Some(ambiguity))) => Err(format!("it is ambiguous: {}", ambiguity.advice())),
        Err(Invalid::NoNumber | Invalid::NoUnit | Invalid::WrongUnit) => {
            Err("expected a duration like 60s, 2m, 12h or 7d".to_owned())
        }
        Err(Invalid::TooPrecise) => Err("the duration has too many decimal places".to_owned()),
        Err(Invalid::TooLong) => Err("the duration is too long".to_owned()),
    }
}

/// One value of a flag with a list of peers. As an alias, it keeps clap from taking the list for several values.
pub type Peers = Vec<PeerAddress>;

/// Parses a list of peers as a node parses its variables.
///
/// # Errors
/// The expected form.
pub fn peers(text: &str) -> Result<Peers, String> {
    parse_peer_addresses(text).map_err(|form| format!("write {form}"))
}

/// The flag of a command that does not store its choice.
#[derive(Debug)]
pub struct ProxyFlag;

impl table::Table for ProxyFlag {
    fn arguments() -> impl Iterator<Item = Arg> {
        let help = "Connect only through this proxy, or directly with `none` [default: that of ZIPNET_PROXY, \
                    all_proxy or the last zipnet join]";
        let variable = Variable::named(zipnet_facts::variable::PROXY).expect("it is in the table");
        std::iter::once(argument(variable).help(help))
    }
}
