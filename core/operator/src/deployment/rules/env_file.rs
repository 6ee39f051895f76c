//! A node's settings file. An edit changes one assignment, and keeps the comments, order and line ends of the rest.

use zipnet_link::config::env_file::{self, Setting};
use zipnet_link::config::list_lines;

use super::error::Error;
use super::node::{ARCHIVE_OPTIONS, Kind};

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct EnvFile(Vec<Entry>);

/// A comment, a blank line, or an assignment, which may span lines.
#[derive(Clone, PartialEq, Eq)]
struct Entry {
    text: String,
    setting: Option<Setting>,
}

impl Entry {
    fn sets(&self, name: &str) -> bool {
        self.setting.as_ref().is_some_and(|setting| setting.name == name)
    }
}

impl EnvFile {
    /// Parses a file as the node does.
    pub(crate) fn parse(file: &str) -> Result<Self, Error> {
        let mistakes = |all: Vec<_>| Error::MalformedSettings(all.iter().map(ToString::to_string).collect());
        let mut settings = env_file::read(file).map_err(mistakes)?.into_iter().peekable();
        let (mut entries, mut text) = (Vec::new(), String::new());
        for line in list_lines(file) {
            text.push_str(line);
            // An entry is complete once it parses as it does within the whole file.
            let setting = match env_file::read(&text).as_deref() {
                Ok([]) => None,
                Ok([own]) if settings.peek().is_some_and(|whole| whole.value == own.value) => settings.next(),
                Ok(_) | Err(_) => continue,
            };
            entries.push(Entry { text: std::mem::take(&mut text), setting });
        }
        if text.is_empty() { Ok(Self(entries)) } else { Err(Error::ContinuedSetting) }
    }

    pub(crate) fn text(&self) -> String {
        self.0.iter().map(|entry| entry.text.as_str()).collect()
    }

    /// The same comments and values, with one plain line for each, however the file was saved.
    pub(crate) fn for_systemd(&self) -> Self {
        let mut plain = Self::default();
        for Entry { text, setting } in self.0.iter().filter(|entry| !entry.text.trim().is_empty()) {
            match setting {
                Some(setting) => plain.set(&setting.name, &setting.value),
                None => plain.put(None, text.trim(), None),
            }
        }
        plain
    }

    /// The value in effect. An empty one counts as unset.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let last = self.0.iter().rfind(|entry| entry.sets(name))?;
        Some(last.setting.as_ref()?.value.as_str()).filter(|value| !value.is_empty())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|entry| Some(entry.setting.as_ref()?.name.as_str()))
    }

    /// The line of the first variable that is no setting of this kind of node.
    pub(crate) fn foreign_line(&self, kind: Kind) -> Option<usize> {
        let is_own = |it: &Setting| it.is_ours() || kind == Kind::Archive && it.name == ARCHIVE_OPTIONS.0;
        self.0.iter().filter_map(|entry| entry.setting.as_ref()).find(|it| !is_own(it)).map(|it| it.line)
    }

    /// The comments, without their `#`.
    pub(crate) fn comments(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|entry| Some(entry.text.trim().strip_prefix('#')?.trim()))
    }

    /// Sets a variable where it stands, or at the end. An empty value removes it.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        if value.is_empty() {
            return self.0.retain(|entry| !entry.sets(name));
        }
        let is_plain = !value.contains(|c: char| c.is_whitespace() || "\"'\\".contains(c));
        let escaped = || format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""));
        let line = format!("{name}={}", if is_plain { value.to_owned() } else { escaped() });
        let setting = Setting { line: 0, name: name.to_owned(), value: value.to_owned() };
        self.put(self.0.iter().rposition(|entry| entry.sets(name)), &line, Some(setting));
    }

    /// Appends a comment.
    pub(crate) fn comment(&mut self, text: &str) {
        self.put(None, &format!("# {text}"), None);
    }

    /// The value of an assignment that is commented out.
    pub(crate) fn disabled(&self, name: &str) -> Option<&str> {
        self.comments().find_map(|comment| comment.strip_prefix(name)?.strip_prefix('='))
    }

    /// Like [`Self::set`], for an assignment that is commented out.
    pub(crate) fn set_disabled(&mut self, name: &str, value: &str) {
        self.put(self.place_of_disabled(name), &format!("#{name}={value}"), None);
    }

    /// Puts an assignment that is commented out into effect, unless the variable is set.
    pub(crate) fn enable(&mut self, name: &str) {
        if let (None, Some(value)) = (self.get(name), self.disabled(name)) {
            let setting = Setting { line: 0, name: name.to_owned(), value: value.to_owned() };
            self.put(self.place_of_disabled(name), &format!("{name}={value}"), Some(setting));
        }
    }

    fn place_of_disabled(&self, name: &str) -> Option<usize> {
        let start = format!("{name}=");
        self.0.iter().position(|entry| {
            entry.text.trim().strip_prefix('#').is_some_and(|rest| rest.trim().starts_with(&start))
        })
    }

    fn put(&mut self, place: Option<usize>, line: &str, setting: Option<Setting>) {
        let end = line_end(self.0.first().map_or("", |entry| &entry.text));
        let entry = Entry { text: format!("{line}{end}"), setting };
        if let Some(place) = place {
            self.0[place] = entry;
            return;
        }
        if let Some(last) = self.0.last_mut().filter(|last| !last.text.ends_with(['\r', '\n'])) {
            last.text.push_str(end);
        }
        self.0.push(entry);
    }
}

/// The line end that a text uses.
pub(crate) fn line_end(text: &str) -> &'static str {
    ["\r\n", "\r"].into_iter().find(|end| text.contains(end)).unwrap_or("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_keeps_everything_else() {
        for end in ["\n", "\r\n", "\r"] {
            let saved = |text: &str| text.replace('\n', end);
            let mut file =
                EnvFile::parse(&saved("# own\nA = 'x y'\n\nB=1\nC=gone\nB=2\n#D=off\nE=5")).unwrap();
            assert_eq!(
                (file.get("A"), file.get("B"), file.disabled("D")),
                (Some("x y"), Some("2"), Some("off"))
            );
            file.set("B", "3");
            file.set("C", "");
            file.set_disabled("D", "on");
            file.set("F", "6");
            assert_eq!(file.text(), saved("# own\nA = 'x y'\n\nB=1\nB=3\n#D=on\nE=5\nF=6\n"));
        }
    }

    #[test]
    fn a_continued_line_is_one_assignment_and_a_written_value_reads_back() {
        let mut file = EnvFile::parse("A=1,\\\n2\nB=3\n").unwrap();
        assert_eq!(file.get("A"), Some("1,2"));
        let awkward = r#"a "b" \c 'd' $e"#;
        file.set("A", awkward);
        let read = EnvFile::parse(&file.text()).unwrap();
        assert_eq!((read.get("A"), read.get("B"), read.names().count()), (Some(awkward), Some("3"), 2));
    }
}
