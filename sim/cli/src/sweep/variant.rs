//! Variants of a scenario file, selected by prefixes of its path: `recommended:coded:FILE`.
//!
//! Results and commands name a run by this path, and workers and traces get the variant's text.

use std::path::{Path, PathBuf};

use clap::ValueEnum as _;
use zipnet_scenarios_format::read_recorded;
use zipnet_scenarios_format::words::{Layout, Word as _};
use zipnet_sim_simulated::previous::Releases;

pub(crate) use self::stored::FormerPrefixes;
use crate::releases;

mod stored;

const NO_DEFECT: &str = "no-defect";
const RECOMMENDED: &str = "recommended";
const MUTANT: &str = "mutant-";

/// How a run differs from its file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Variant {
    /// Nodes get what `zipnet deployment create` writes.
    pub(crate) recommended: bool,
    /// Only the path of a stored result or trace has any.
    pub(crate) former: FormerPrefixes,
    pub(crate) layout: Option<Layout>,
    /// A canary runs like any other scenario, and its defect is never planted.
    pub(crate) no_defect: bool,
    /// Which nodes run the previous release. Like `no_defect`, it leaves the text unchanged.
    pub(crate) releases: Option<Releases>,
    /// The number of the mistake that the operator makes.
    pub(crate) mutant: Option<u64>,
}

impl Variant {
    /// Splits the prefixes off a path. The first layout and the first releases count.
    pub(crate) fn split(mut path: &Path) -> (Self, &Path) {
        let mut variant = Self::default();
        while let Some((prefix, rest)) = path.to_str().and_then(|text| text.split_once(':')) {
            match Layout::parse(prefix) {
                Some(layout) => variant.layout = variant.layout.or(Some(layout)),
                None if prefix == RECOMMENDED => variant.recommended = true,
                None if variant.former.add(prefix) => {}
                None if prefix == NO_DEFECT => variant.no_defect = true,
                None if mutant_number(prefix).is_some() => {
                    variant.mutant = variant.mutant.or(mutant_number(prefix));
                }
                None => match Releases::from_str(prefix, false) {
                    Ok(releases) => variant.releases = variant.releases.or(Some(releases)),
                    Err(_) => break,
                },
            }
            path = Path::new(rest);
        }
        (variant, path)
    }

    /// The path that selects this variant of what `path` selects.
    pub(crate) fn path(self, path: &Path) -> PathBuf {
        let (own, plain) = Self::split(path);
        let both = Self {
            recommended: self.recommended || own.recommended,
            former: self.former.or(own.former),
            layout: self.layout.or(own.layout),
            no_defect: self.no_defect || own.no_defect,
            releases: self.releases.or(own.releases),
            mutant: self.mutant.or(own.mutant),
        };
        let mut path = std::ffi::OsString::from(both.former.level());
        path.push(both.prefix(':'));
        path.push(plain);
        path.into()
    }

    /// The variant's names, each followed by the separator.
    pub(crate) fn prefix(self, separator: char) -> String {
        let names = self
            .configurations()
            .chain(self.layout.map(Layout::name))
            .chain(self.no_defect.then_some(NO_DEFECT));
        let names = names.map(str::to_owned).chain(self.releases.map(releases::name));
        let names = self.mutant.map(|number| format!("{MUTANT}{number}")).into_iter().chain(names);
        names.map(|name| format!("{name}{separator}")).collect()
    }

    /// The flags that select it.
    pub(crate) fn flags(self) -> impl Iterator<Item = String> {
        let layout = self.layout.map(|layout| format!("--layout {layout}"));
        let switches = self.configurations().map(|name| format!("--{name}"));
        switches.chain(layout).chain(self.releases.map(|it| format!("--releases {}", releases::name(it))))
    }

    /// The names of the selected configurations.
    fn configurations(self) -> impl Iterator<Item = &'static str> {
        self.recommended.then_some(RECOMMENDED).into_iter().chain(self.former.configurations())
    }

    /// The path that selects a file which was derived from this variant's text.
    pub(crate) fn path_of_derived(self, file: &Path) -> PathBuf {
        Self { releases: self.releases, ..Self::default() }.path(file)
    }

    /// The text of this variant. Its tables go last, so that line numbers stay those of the file.
    pub(crate) fn text(self, mut text: String) -> String {
        if self.recommended && !read_recorded("", &text).is_ok_and(|scenario| scenario.is_as_created()) {
            text.push_str("\n[override.deployed]\n");
        }
        self.with_layout_and_mutant(text)
    }

    /// The text that releases up to 0.1.4 gave this variant. Their results have its digest.
    pub(crate) fn stored_text(self, text: String) -> String {
        self.with_layout_and_mutant(self.former.text(self.recommended, text))
    }

    fn with_layout_and_mutant(self, mut text: String) -> String {
        if let Some(layout) = self.layout {
            let table = |layout: Layout| format!("\n[override]\nlayout = \"{layout}\"\n");
            // A scenario that was taken from a trace has the table already.
            text = Layout::ALL.iter().fold(text, |text, (old, ..)| text.replace(&table(*old), "\n"));
            text.push_str(&table(layout));
        }
        if let Some(number) = self.mutant {
            text = format!("{text}\n[mutant]\nnumber = {number}\n");
        }
        text
    }
}

fn mutant_number(prefix: &str) -> Option<u64> {
    prefix.strip_prefix(MUTANT)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn coded() -> Variant {
        Variant { layout: Some(Layout::Coded), ..Variant::default() }
    }

    #[test]
    fn prefixes_combine_in_one_order() {
        for (given, expected) in [
            ("a.toml", "coded:a.toml"),
            ("slots:hardened:a.toml", "hardened:coded:a.toml"),
            ("hardened:strict:a.toml", "strict:hardened:coded:a.toml"),
            ("no-defect:hardened:a.toml", "hardened:coded:no-defect:a.toml"),
            ("recommended:strict:a.toml", "strict:recommended:coded:a.toml"),
            ("mixed:rollback:hardened:a.toml", "hardened:coded:mixed:a.toml"),
            ("send-as-join:strict:a.toml", "strict:send-as-join:coded:a.toml"),
            ("metered:send-as-join:a.toml", "send-as-join:metered:coded:a.toml"),
            ("recommended:mutant-7:a.toml", "mutant-7:recommended:coded:a.toml"),
            ("coded:builtin:a", "coded:builtin:a"),
        ] {
            assert_eq!(coded().path(Path::new(given)), Path::new(expected));
        }
        assert_eq!(Variant::split(Path::new("coded:builtin:a")), (coded(), Path::new("builtin:a")));
    }

    #[test]
    fn a_later_layout_replaces_an_earlier_one() {
        let slots = Variant { recommended: true, layout: Some(Layout::Slots), ..coded() };
        let text = coded().text(slots.text("schema = 1".to_owned()));
        let lines: Vec<_> = text.lines().filter(|line| !line.is_empty()).collect();
        assert_eq!(lines, ["schema = 1", "[override.deployed]", "[override]", "layout = \"coded\""]);
    }
}
