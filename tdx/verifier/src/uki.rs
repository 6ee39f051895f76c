//! Predicts RTMR1 and RTMR2 of a guest that boots a unified kernel image (UKI).
//!
//! The prediction holds for systemd-stub 257 and Linux 6.9 or later, started by OVMF through QEMU's `-kernel` with
//! secure boot on. It has not been compared with TDX hardware. `tests/reference/measured-boot` compares it with the
//! event log of an emulated boot with a TPM, where PCRs 2 to 6 correspond to RTMR1 and PCRs 8 to 15 to RTMR2.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha384};

use self::pe::Pe;
use crate::measurement::Measurement;

mod pe;

/// The longest image that is read.
pub const UKI_BYTES_MAX: usize = 1 << 30;

/// Part of the `.sdmagic` section. Other major versions measure differently.
const STUB: &str = "systemd-stub 257";
/// The sections that the stub measures, in its order.
const MEASURED: [&str; 6] = [".linux", ".osrel", ".cmdline", ".initrd", ".uname", ".sbat"];
/// Sections that would change the measurements, and that zipnet's images do not have.
const UNSUPPORTED: [&str; 8] =
    [".ucode", ".splash", ".dtb", ".pcrsig", ".pcrpkey", ".profile", ".dtbauto", ".hwids"];

/// The registers that depend only on the image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registers {
    /// What the firmware measures: the image as a whole.
    pub rtmr1: Measurement,
    /// What the stub and the kernel measure: sections, command line and initrd.
    pub rtmr2: Measurement,
}

/// Why the registers of an image cannot be predicted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UkiError {
    /// Not a PE32+ file, or a truncated one.
    #[error("it is not a complete 64-bit EFI executable")]
    Malformed,
    /// Another stub, or none.
    #[error("it does not contain {STUB}")]
    UnknownStub,
    /// A required section is missing.
    #[error("it has no {0} section")]
    MissingSection(&'static str),
    /// A section whose effect is not modelled.
    #[error("its {0} section is not supported")]
    UnsupportedSection(&'static str),
}

impl Registers {
    /// Predicts the registers after this image has booted.
    ///
    /// # Errors
    /// If it is not a UKI of the supported kind.
    pub fn predict(image: &[u8]) -> Result<Self, UkiError> {
        let pe = Pe::read(image).ok_or(UkiError::Malformed)?;
        if !pe.section(".sdmagic").is_some_and(|magic| String::from_utf8_lossy(magic).contains(STUB)) {
            return Err(UkiError::UnknownStub);
        }
        if let Some(name) = UNSUPPORTED.into_iter().find(|name| pe.has_section(name)) {
            return Err(UkiError::UnsupportedSection(name));
        }
        let section = |name| match pe.section(name) {
            Some(content) => Ok(content),
            None if pe.has_section(name) => Err(UkiError::UnsupportedSection(name)),
            None => Err(UkiError::MissingSection(name)),
        };

        // With secure boot on, the stub bypasses the firmware's check of the inner kernel, and so its measurement.
        let rtmr1 = extend([
            digest(&pe.authenticode),
            digest(&[b"Calling EFI Application from Boot Option"]),
            // The separator. A TPM gets one for each PCR, a trust domain one for each register.
            digest(&[&[0; 4]]),
            digest(&[b"Exit Boot Services Invocation"]),
            digest(&[b"Exit Boot Services Returned with Success"]),
        ]);

        let mut events = Vec::new();
        for name in MEASURED {
            events.extend([digest(&[name.as_bytes(), &[0]]), digest(&[section(name)?])]);
        }
        // The kernel's own EFI stub measures what systemd-stub hands over.
        let (command_line, initrd) = (section(".cmdline")?, section(".initrd")?);
        if !command_line.is_ascii() {
            return Err(UkiError::UnsupportedSection(".cmdline"));
        }
        events.push(digest(&[&load_options(command_line)]));
        events.push(digest(&[initrd, padding(initrd.len()), &os_release_archive(section(".osrel")?)]));
        Ok(Self { rtmr1, rtmr2: extend(events) })
    }
}

fn digest(parts: &[&[u8]]) -> [u8; 48] {
    parts.iter().fold(Sha384::new(), Sha384::chain_update).finalize().into()
}

/// The value of a register after these events.
fn extend(events: impl IntoIterator<Item = [u8; 48]>) -> Measurement {
    Measurement(events.into_iter().fold([0; 48], |register, event| digest(&[&register, &event])))
}

/// An ASCII command line as the kernel receives it: trimmed, with spaces for control characters, in terminated UTF-16.
fn load_options(command_line: &[u8]) -> Vec<u8> {
    let characters = command_line.iter().take_while(|byte| **byte != 0);
    let spaced: Vec<u8> = characters.map(|byte| if byte.is_ascii_control() { b' ' } else { *byte }).collect();
    spaced.trim_ascii().iter().chain(&[0]).flat_map(|byte| [*byte, 0]).collect()
}

/// The cpio archive (newc format) with `/.extra/os-release` that the stub appends to the initrd.
fn os_release_archive(os_release: &[u8]) -> Vec<u8> {
    let mut archive = Vec::new();
    let entries: [(usize, usize, &str, &[u8]); 3] = [
        (1, 0o040_555, ".extra", &[]),
        (2, 0o100_444, ".extra/os-release", os_release),
        (0, 0, "TRAILER!!!", &[]),
    ];
    for (inode, mode, name, content) in entries {
        let fields = [inode, mode, 0, 0, 1, 0, content.len(), 0, 0, 0, 0, name.len() + 1, 0];
        let mut header = fields.map(|field| format!("{field:08x}")).concat();
        // The stub writes only the trailer in upper case.
        if inode == 0 {
            header.make_ascii_uppercase();
        }
        for part in [format!("070701{header}{name}\0").as_bytes(), content] {
            archive.extend(part);
            archive.extend(padding(archive.len()));
        }
    }
    archive
}

/// The zeros up to the next multiple of four bytes.
fn padding(len: usize) -> &'static [u8] {
    &[0; 3][..len.next_multiple_of(4) - len]
}
