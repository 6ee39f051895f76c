//! The arguments of `zipnet join`, the [`settings`] that they give a member's client, and the [`consent`] that a
//! descriptor needs. [`options`] repeats the arguments in advice.

pub mod consent;
pub mod options;
pub mod settings;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, value_parser};
use zipnet_core::types::instance::{Instance, InstanceError};
use zipnet_facts::pasted;
use zipnet_flags::ProxyFlag;
use zipnet_flags::table::{Table, Values};

use self::options::Options;
use self::settings::Settings;
use crate::descriptor::Fingerprint;

/// Run a member's client, and serve a local web page for reading and publishing messages.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Once you have joined one instance, `zipnet join` alone starts it. If it runs already, this \
        prints the address of its page. Keep it running: a member who leaves soon after writing can be \
        identified as the author."
)]
#[expect(missing_docs, reason = "a comment on a flattened field is no help text")]
pub struct Arguments {
    // It comes first, because the other fields take their values out of the parsed command line.
    #[command(flatten)]
    pub typed: Options,
    /// The instance's descriptor, a file from its operators [default: that of your only membership]
    pub descriptor: Option<PathBuf>,
    #[command(flatten)]
    pub fingerprint: Fingerprint,
    /// For a founding member, before there is a descriptor: create the request, and exit.
    #[arg(
        long,
        value_name = "NAME",
        value_parser = instance_name,
        conflicts_with_all = ["descriptor", "fingerprint", "install_service"]
    )]
    pub instance: Option<String>,
    /// Write the request to this file, and exit. The operators know you by the file's name.
    #[arg(long, value_name = "FILE", conflicts_with = "install_service")]
    pub request_to: Option<PathBuf>,
    /// Keep running in the background, as a systemd user service, or update that service.
    #[arg(long)]
    pub install_service: bool,
    /// Where the secret is kept [default: ~/.local/state/zipnet/INSTANCE/member]
    #[arg(long, value_name = "FOLDER")]
    pub state_dir: Option<PathBuf>,
    /// The page's port on 127.0.0.1 [default: any free port]
    #[arg(long, value_parser = value_parser!(u16).range(1024..))]
    pub port: Option<u16>,
    /// How long a message may wait for its outcome.
    #[arg(long, value_name = "TIME", value_parser = zipnet_flags::duration, default_value = "1h")]
    pub within: Duration,
    /// How long the group's messages stay on this computer; 0s deletes them, and keeps none. The choice is stored,
    /// and a running program follows it [default: the last choice, also for another instance, or 7d]
    #[arg(long, value_name = "TIME", value_parser = zipnet_flags::long_duration)]
    pub keep: Option<Duration>,
    #[command(flatten)]
    pub proxy: Values<StoredProxyFlag>,
    #[command(flatten)]
    pub settings: Values<Settings>,
}

/// The flag of the command that stores its choice.
#[derive(Debug)]
pub struct StoredProxyFlag;

impl Table for StoredProxyFlag {
    fn arguments() -> impl Iterator<Item = Arg> {
        let help = "Connect only through this proxy, such as socks5://127.0.0.1:9050 for Tor. The choice is stored \
        for all your zipnet programs, and `none` ends it. Pass a URL with a password in ZIPNET_PROXY \
        [default: the last choice, ZIPNET_PROXY or all_proxy]";
        ProxyFlag::arguments().map(move |argument| argument.help(help))
    }
}

/// Nodes refuse a name with invisible characters or surrounding spaces, so those come from pasting.
fn instance_name(text: &str) -> Result<String, InstanceError> {
    let visible = text.replace(|c: char| pasted::is_artifact(c) && !c.is_whitespace(), "");
    Ok(Instance::new(visible.trim())?.name().to_owned())
}
