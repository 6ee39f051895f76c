//! Images: built from the sources, and started in a virtual machine.

use std::path::Path;

use clap::{Arg, ArgAction, ArgMatches, Command};
use serde_json::json;
use zipnet_tdx::firmware::{FIRMWARE_BYTES_MAX, Firmware, Order};
use zipnet_tdx::manifest::Release;

use super::{Outcome, file_argument, line, now, path, read};
use crate::{files, flags};

mod boot;

/// The recipe, in a checkout of the sources.
const RECIPE: &str = "tdx/image/build";
/// For how long a release is entered. Whoever signs the manifest may think otherwise.
const YEAR: u64 = 365 * 24 * 60 * 60;

pub(super) fn command() -> Command {
    let more = || Arg::new("more").value_name("ARGUMENT").action(ArgAction::Append);
    Command::new("image")
        .about("Build and boot TDX guest images, which contain a node and firmware that boots only that node")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("build")
                .about("Build and measure an image; run this in a source checkout")
                .arg(Arg::new("role").value_name("ROLE").value_parser(["server", "client"]).required(true))
                .arg(file_argument("image", "FOLDER", "Output folder").required(true))
                .arg(
                    more()
                        .trailing_var_arg(true)
                        .allow_hyphen_values(true)
                        .help("Options for tdx/image/build, such as --state-disk"),
                ),
        )
        .subcommand(boot::command())
}

pub(super) fn act(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("build", matches)) => build(matches),
        Some(("boot", matches)) => boot::boot(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}

/// Has the recipe make image and firmware, and writes down how they are measured.
fn build(matches: &ArgMatches) -> Outcome {
    if !Path::new(RECIPE).exists() {
        return Err(format!("{RECIPE} is missing: build images in a source checkout"));
    }
    let role = matches.get_one::<String>("role").expect("it is required");
    let folder = path(matches, "image");
    let more = matches.get_many::<String>("more").into_iter().flatten();
    let built = std::process::Command::new(RECIPE).arg(role).arg(folder).args(more).status();
    if !built.map_err(|reason| format!("failed to start {RECIPE}: {reason}"))?.success() {
        return Err(format!("{RECIPE} failed"));
    }
    let image = read(&folder.join("firmware.fd"), FIRMWARE_BYTES_MAX)?;
    let firmware = Firmware::read(&image).map_err(|reason| format!("failed to {reason}"))?;
    // Without the variables, MR_TD would say nothing of the image that they admit.
    if let Some(section) = firmware.sections().iter().find(|part| part.bytes > 0 && !part.is_measured) {
        return Err(format!("the firmware has a part that is not measured: {}", section.kind));
    }
    let now = now();
    let (mut values, mut releases) = (String::new(), Vec::new());
    for order in Order::ALL {
        let mr_td = firmware.mr_td(order);
        line(&mut values, format_args!("{:<12}  {mr_td}", order.name()));
        releases.push(Release {
            label: format!("{role} {} {}", env!("CARGO_PKG_VERSION"), order.name()),
            mr_td,
            rtmr1: None,
            rtmr2: None,
            not_before: now,
            not_after: now.after(YEAR),
        });
    }
    let entries = format!("{:#}\n", json!(releases));
    for (name, text) in [("mrtd.hex", &values), ("releases.json", &entries)] {
        let file = folder.join(name);
        files::replace(&file, text.as_bytes())
            .map_err(|reason| format!("failed to write {}: {reason}", file.display()))?;
    }
    flags::print(&values);
    Ok(0)
}
