//! `zipnet-tdx image build`: builds an image and writes its measurements beside it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde_json::json;
use zipnet_facts::Variable;
use zipnet_facts::variable::STATE_DIR;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::terminal;
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::firmware::{FIRMWARE_BYTES_MAX, Firmware, Order};
use zipnet_tdx::manifest::Release;
use zipnet_tdx::uki::{Registers, UKI_BYTES_MAX};
use zipnet_transport::attestation::now;

use crate::files;
use crate::tdx::input::{read, read_text};
use crate::tdx::text::line;

/// The build script, in a source checkout.
const RECIPE: &str = "tdx/image/build";
/// The validity period of the entries in `releases.json`.
const YEAR: u64 = 365 * DAY;
const SETTINGS_BYTES_MAX: usize = 1 << 20;
/// How many digits of MR_TD identify an image in its labels.
const LABEL_DIGITS: usize = 8;

const RECIPE_OPTIONS: &str = "\
Options of the recipe:
  --state-disk       Allow a state disk
  --settings FILE    Measured settings [default: tdx/image/ROLE.env]. The
                     descriptor and allow-lists that they name are copied in
  --release-key HEX  Require evidence, under manifests signed with this key
  --node PROGRAM     Run this program instead of building the node
  --argument WORD    A measured argument of the program; may be repeated
  --init PROGRAM     Use this zipnet-init instead of building it";

/// Build a server or client image and compute its MR_TD; run this at the root of a source checkout.
#[derive(clap::Args)]
#[command(after_help = RECIPE_OPTIONS)]
pub(crate) struct Arguments {
    #[arg(value_parser = ["server", "client"])]
    role: String,
    /// Output folder.
    #[arg(value_name = "FOLDER")]
    image: PathBuf,
    /// Options of the recipe, which are listed below.
    #[arg(value_name = "ARGUMENT", trailing_var_arg = true, allow_hyphen_values = true)]
    more: Vec<String>,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    if !Path::new(RECIPE).exists() {
        bail!("{RECIPE} is missing: build images in a source checkout");
    }
    let Arguments { role, image: folder, more } = arguments;
    if let Some(settings) = more.iter().skip_while(|word| *word != "--settings").nth(1) {
        check_settings(&read_text(Path::new(settings), SETTINGS_BYTES_MAX)?).context(settings)?;
    }
    let built = std::process::Command::new(RECIPE).arg(role).arg(folder).args(more).status();
    if !built.with_context(|| format!("failed to start {RECIPE}"))?.success() {
        bail!("{RECIPE} failed");
    }
    let values = write_mr_td(folder, role, now())?;
    write_registers(folder)?;
    terminal::to_stdout(&values);
    Ok(0)
}

/// A mistyped name would leave the setting to the host.
fn check_settings(text: &str) -> Result<(), CliError> {
    let assignments =
        text.lines().filter_map(|line| line.split_once('=')).filter(|(left, _)| !left.contains('#'));
    let names: Vec<_> = assignments.filter_map(|(left, _)| left.split_whitespace().last()).collect();
    let is_unknown = |name: &&&str| {
        name.to_ascii_uppercase().starts_with("ZIPNET_")
            && **name != "ZIPNET_CONFIG"
            && Variable::named(name).is_none()
    };
    if let Some(name) = names.iter().find(is_unknown) {
        bail!("{name} is not a setting");
    }
    if !names.contains(&STATE_DIR) {
        terminal::to_stderr(&format!(
            "warning: {STATE_DIR} is not measured, so the host must set it to /state/node"
        ));
    }
    Ok(())
}

/// Writes `mrtd.hex`, `mrtd-plain.hex` and `releases.json`, and returns the text of the first.
fn write_mr_td(folder: &Path, role: &str, now: Date) -> Result<String, CliError> {
    let image = read(&folder.join("firmware.fd"), FIRMWARE_BYTES_MAX)?;
    let firmware = Firmware::read(&image).failed_to()?;
    // If the variables were not measured, MR_TD would not identify the image that they admit.
    if let Some(section) = firmware.sections().iter().find(|part| part.bytes > 0 && !part.is_measured) {
        bail!("the firmware has a part that is not measured: {}", section.kind);
    }
    // Upstream KVM measures each page as it adds it.
    let plain = firmware.mr_td(Order::PageByPage).to_string();
    // Both entries have the same digits, so that one image has one name on all hosts.
    let name = format!("{role} {} {}", env!("CARGO_PKG_VERSION"), &plain[..LABEL_DIGITS]);
    let (mut values, mut releases) = (String::new(), Vec::new());
    for order in Order::ALL {
        let mr_td = firmware.mr_td(order);
        line(&mut values, format_args!("{:<12}  {mr_td}", order.name()));
        releases.push(Release::new(format!("{name} {}", order.name()), mr_td, now, now.after(YEAR)));
    }
    write(&folder.join("mrtd.hex"), &values)?;
    write(&folder.join("mrtd-plain.hex"), &plain)?;
    write(&folder.join("releases.json"), &format!("{:#}\n", json!(releases)))?;
    Ok(values)
}

/// Writes `registers.json`. An image is usable without it, since MR_TD covers the whole image.
fn write_registers(folder: &Path) -> Result<(), CliError> {
    let file = folder.join("registers.json");
    match Registers::predict(&read(&folder.join("image.efi"), UKI_BYTES_MAX)?) {
        Ok(registers) => write(&file, &format!("{:#}\n", json!(registers))),
        Err(reason) => {
            terminal::to_stderr(&format!("warning: cannot predict RTMR1 and RTMR2 of image.efi: {reason}"));
            // An earlier build may have left one.
            match fs::remove_file(&file) {
                Err(reason) if reason.kind() != io::ErrorKind::NotFound => {
                    Err(reason).path_context("failed to remove", &file)
                }
                _ => Ok(()),
            }
        }
    }
}

fn write(file: &Path, text: &str) -> Result<(), CliError> {
    files::replace(file, text.as_bytes()).path_context("failed to write", file)
}

#[cfg(test)]
mod tests {
    use zipnet_tdx_mock::firmware::{image, sections};

    use super::*;

    #[test]
    fn the_plain_file_and_the_labels_have_the_value_of_upstream_kvm() {
        let folder = tempfile::tempdir().unwrap();
        let mut sections = sections();
        sections.iter_mut().filter(|section| !section.content.is_empty()).for_each(|one| one.attributes = 1);
        fs::write(folder.path().join("firmware.fd"), image(&sections)).unwrap();
        write_mr_td(folder.path(), "server", Date(1)).unwrap();

        let text = |name| fs::read_to_string(folder.path().join(name)).unwrap();
        let plain = text("mrtd-plain.hex");
        let releases: Vec<Release> = serde_json::from_str(&text("releases.json")).unwrap();
        assert_eq!(releases[0].mr_td.to_string(), plain);
        assert_eq!(text("mrtd.hex"), format!("page-by-page  {plain}\nadds-first    {}\n", releases[1].mr_td));
        let name = format!("server {} {}", env!("CARGO_PKG_VERSION"), &plain[..8]);
        assert_eq!(releases[0].label, format!("{name} page-by-page"));
        assert_eq!(releases[1].label, format!("{name} adds-first"));
    }

    #[test]
    fn a_mistyped_setting_is_an_error() {
        assert_eq!(
            check_settings("# ZIPNET_OLD=1\nOWN=ZIPNET_X\nexport ZIPNET_STATE_DIR = /state/node"),
            Ok(())
        );
        for name in ["ZIPNET_MIN_PARTICPANTS", "zipnet_min_participants"] {
            assert_eq!(
                check_settings(&format!("export {name}=5")),
                Err(format!("{name} is not a setting").into())
            );
        }
    }

    #[test]
    fn registers_of_an_earlier_build_do_not_remain() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["image.efi", "registers.json"] {
            fs::write(folder.path().join(name), "old").unwrap();
        }
        write_registers(folder.path()).unwrap();
        assert!(!folder.path().join("registers.json").exists());
    }
}
