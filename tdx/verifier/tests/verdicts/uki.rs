//! RTMR1 and RTMR2 of unified kernel images. `../reference/measured-boot` checks the prediction against a real boot.

use zipnet_tdx::uki::{Registers, UkiError};

type Sections = Vec<(&'static str, &'static [u8])>;

/// In another order than they are measured, and with lengths that need padding.
fn sections() -> Sections {
    vec![
        (".text", b"stub"),
        (".sbat", b"sbat,1"),
        (".sdmagic", b"#### LoaderInfo: systemd-stub 257.13 ####"),
        (".osrel", b"ID=zipnet"),
        (".cmdline", b" quiet\tpanic=-1\n"),
        (".uname", b"6.12"),
        (".linux", b"kernel"),
        (".initrd", b"files"),
    ]
}

const OPTIONAL_HEADER: usize = 0x58;

fn image(sections: &Sections) -> Vec<u8> {
    let mut image = vec![0; 1024 + 512 * sections.len()];
    let mut put = |at: usize, bytes: &[u8]| image[at..at + bytes.len()].copy_from_slice(bytes);
    let word = |number: usize| u32::try_from(number).unwrap().to_le_bytes();
    put(0, b"MZ");
    put(0x3c, &word(0x40));
    put(0x40, b"PE\0\0\x64\x86");
    put(0x46, &word(sections.len()));
    put(0x54, &word(240));
    for (at, value) in [(0, 0x20b), (32, 4096), (36, 512), (60, 1024), (108, 16)] {
        put(OPTIONAL_HEADER + at, &word(value));
    }
    for (index, (name, content)) in sections.iter().enumerate() {
        let (header, offset) = (OPTIONAL_HEADER + 240 + 40 * index, 1024 + 512 * index);
        put(header, name.as_bytes());
        put(header + 8, &[content.len(), 4096 * (index + 1), 512, offset].map(word).concat());
        put(offset, content);
    }
    image
}

/// The values come from a separate Python model, with the Authenticode hash of the virt-firmware package.
#[test]
fn an_image_has_the_registers_of_a_second_implementation() {
    let Registers { rtmr1, rtmr2 } = Registers::predict(&image(&sections())).unwrap();
    assert_eq!(
        [rtmr1.to_string(), rtmr2.to_string()],
        [
            "d1c16c49540ec24ca2a3a5960a760b84f5bb9f0ca346c58b676abafc77c3f0f9ab52685c3157f16d513462ab72d9addc",
            "9219cc4b750ffc36d8b7de0d1a41bfdb660918c49560f4e7f59282d83b3098f04aa68f11c40cb3ed531c941c59288f6a",
        ]
    );
}

#[test]
fn rtmr1_covers_the_stub_but_not_checksum_and_signatures() {
    let mut image = image(&sections());
    let original = Registers::predict(&image).unwrap();
    image[OPTIONAL_HEADER + 64] = 1;
    image[OPTIONAL_HEADER + 148] = 8;
    image.extend(b"a signer");
    assert_eq!(Registers::predict(&image), Ok(original));
    image[1024] ^= 1;
    let changed = Registers::predict(&image).unwrap();
    assert!(changed.rtmr1 != original.rtmr1 && changed.rtmr2 == original.rtmr2);
}

#[test]
fn images_that_measure_differently_get_no_prediction() {
    type Change = fn(&mut Sections);
    let changes: [(Change, UkiError); 4] = [
        (|all| all[2].1 = b"#### LoaderInfo: systemd-stub 258 ####", UkiError::UnknownStub),
        (|all| all.push((".ucode", b"microcode")), UkiError::UnsupportedSection(".ucode")),
        (|all| all[4].1 = "name=ü".as_bytes(), UkiError::UnsupportedSection(".cmdline")),
        (|all| all.truncate(7), UkiError::MissingSection(".initrd")),
    ];
    for (change, expected) in changes {
        let mut sections = sections();
        change(&mut sections);
        assert_eq!(Registers::predict(&image(&sections)), Err(expected));
    }
}

#[test]
fn damaged_images_do_not_panic() {
    let whole = image(&sections());
    for len in 0..whole.len() {
        assert_eq!(Registers::predict(&whole[..len]), Err(UkiError::Malformed), "{len}");
    }
    let original = Registers::predict(&whole);
    let checksum = OPTIONAL_HEADER + 64..OPTIONAL_HEADER + 68;
    let certificate_offset = OPTIONAL_HEADER + 144..OPTIONAL_HEADER + 148;
    for at in (0..700).filter(|at| !checksum.contains(at) && !certificate_offset.contains(at)) {
        let mut damaged = whole.clone();
        damaged[at] ^= 0xff;
        assert_ne!(Registers::predict(&damaged), original, "{at}");
    }
}
