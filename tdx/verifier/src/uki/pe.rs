//! The parts of a PE32+ executable that are measured.

const SECTION_HEADER: usize = 40;
/// The limit in Microsoft's PE specification.
const SECTIONS_MAX: usize = 96;
const PE32_PLUS: usize = 0x20b;

/// An executable whose sections all lie within the file.
pub(super) struct Pe<'a> {
    sections: Vec<Section<'a>>,
    /// What its Authenticode hash covers, in order: everything except the checksum and signatures.
    pub(super) authenticode: Vec<&'a [u8]>,
}

struct Section<'a> {
    name: &'a [u8],
    offset: usize,
    /// Its bytes in the file, with alignment padding.
    raw: &'a [u8],
    /// Its length in memory.
    len: usize,
}

impl<'a> Pe<'a> {
    pub(super) fn read(file: &'a [u8]) -> Option<Self> {
        let signature = number(file, 0x3c, 4)?;
        if !file.starts_with(b"MZ") || slice(file, signature, 4)? != b"PE\0\0" {
            return None;
        }
        let (count, optional) = (number(file, signature + 6, 2)?, signature + 24);
        let directories = number(file, optional + 108, 4)?;
        if number(file, optional, 2)? != PE32_PLUS || count > SECTIONS_MAX || directories < 5 {
            return None;
        }
        let table = slice(file, optional + number(file, signature + 20, 2)?, count * SECTION_HEADER)?;
        let mut sections = Vec::new();
        for header in table.chunks(SECTION_HEADER) {
            let name = header[..8].split(|byte| *byte == 0).next()?;
            let (len, offset) = (number(header, 8, 4)?, number(header, 20, 4)?);
            sections.push(Section { name, offset, raw: slice(file, offset, number(header, 16, 4)?)?, len });
        }
        sections.sort_by_key(|section| section.offset);

        let (checksum, certificates) = (optional + 64, optional + 144);
        let headers = number(file, optional + 60, 4)?;
        let mut authenticode = vec![
            file.get(..checksum)?,
            file.get(checksum + 4..certificates)?,
            file.get(certificates + 8..headers)?,
        ];
        authenticode.extend(sections.iter().map(|section| section.raw));
        let hashed = sections.iter().try_fold(headers, |sum, section| sum.checked_add(section.raw.len()))?;
        let end = file.len().checked_sub(number(file, certificates + 4, 4)?)?;
        authenticode.push(file.get(hashed..end)?);
        Some(Self { sections, authenticode })
    }

    pub(super) fn has_section(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    /// The content of a section in memory. `None` if it is missing, or longer there than in the file.
    pub(super) fn section(&self, name: &str) -> Option<&'a [u8]> {
        self.find(name).and_then(|section| section.raw.get(..section.len))
    }

    /// The stub treats an empty section as missing.
    fn find(&self, name: &str) -> Option<&Section<'a>> {
        self.sections.iter().find(|section| section.name == name.as_bytes() && section.len > 0)
    }
}

fn slice(bytes: &[u8], at: usize, len: usize) -> Option<&[u8]> {
    bytes.get(at..)?.get(..len)
}

/// A little-endian number of up to four bytes.
fn number(bytes: &[u8], at: usize, len: usize) -> Option<usize> {
    Some(slice(bytes, at, len)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}
