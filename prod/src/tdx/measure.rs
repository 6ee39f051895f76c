//! `zipnet-tdx measure`: computes the MR_TD that a firmware image will have.

use std::path::PathBuf;

use serde_json::json;
use zipnet_operator::error::{Context as _, Outcome};
use zipnet_process::flags::Output;
use zipnet_process::terminal;
use zipnet_tdx::firmware::{FIRMWARE_BYTES_MAX, Firmware, Order};

use super::input::read;
use super::text::line;

/// Compute a firmware file's two possible launch measurements (MR_TD); the host's kernel decides which one a guest
/// gets.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Firmware image, such as OVMF.inteltdx.fd.
    firmware: PathBuf,
    #[command(flatten)]
    output: Output,
}

/// # Errors
/// If the file cannot be read, or is not a firmware image.
pub(super) fn run(arguments: &Arguments) -> Outcome {
    let path = &arguments.firmware;
    let image = read(path, FIRMWARE_BYTES_MAX)?;
    let firmware = Firmware::read(&image).failed_to().context(path.display())?;
    let values = Order::ALL.map(|order| (order.name(), firmware.mr_td(order)));
    if arguments.output.is_json() {
        let values: serde_json::Map<_, _> =
            values.iter().map(|(order, value)| ((*order).to_owned(), json!(value))).collect();
        terminal::raw_to_stdout(&format!(
            "{}\n",
            json!({ "mr_td": values, "sections": firmware.sections() })
        ));
        return Ok(0);
    }
    let mut text = String::new();
    for (order, value) in values {
        line(&mut text, format_args!("{order:<12}  {value}"));
    }
    for section in firmware.sections() {
        let treated = match (section.is_measured, section.is_added) {
            (true, _) => "measured",
            (false, true) => "address measured, content not",
            (false, false) => "not measured",
        };
        let (kind, address, memory) = (section.kind, section.address, section.memory);
        line(&mut text, format_args!("  {kind:<13} {memory:#9x} bytes at {address:#11x}  {treated}"));
    }
    terminal::to_stdout(&text);
    Ok(0)
}
