//! Parses configuration files.
//!
//! They use the syntax of systemd's `EnvironmentFile`, so a unit and `--config` read the same values, and nothing is
//! expanded. Lines that systemd would silently skip are errors. Files hold secrets, so errors quote only variable
//! names.

use core::fmt;

use zipnet_facts::VARIABLES;

use super::{is_hidden, is_plain_name};

/// The prefix of zipnet's variables.
pub const PREFIX: &str = "ZIPNET_";

/// An assignment in a file.
#[derive(Clone, PartialEq, Eq)]
pub struct Setting {
    /// The line number, starting at 1.
    pub line: usize,
    /// The variable's name.
    pub name: String,
    /// The value, with quotes and escapes removed.
    pub value: String,
}

impl Setting {
    /// Whether the name is `RUST_LOG` or has zipnet's prefix.
    #[must_use]
    pub fn is_ours(&self) -> bool {
        self.name.starts_with(PREFIX) || self.name == "RUST_LOG"
    }
}

impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setting").field("line", &self.line).finish_non_exhaustive()
    }
}

/// A syntax error in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// The line number, starting at 1.
    pub line: usize,
    /// The affected variable, if it can be identified.
    pub variable: Option<String>,
    /// The problem and how to fix it.
    pub what: &'static str,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        if let Some(variable) = &self.variable {
            write!(f, ", {variable}")?;
        }
        write!(f, ": {}", self.what)
    }
}

const NO_SIGN: &str = "the line is not an assignment: write NAME=value";
const EXPORT: &str = "this file is not a shell script: write NAME=value, without export";
const NO_NAME: &str = "the text before the = is not a variable name: write NAME=value";
const OPEN: &str = "the value has an opening quote but no closing quote: add one";
const HIDDEN: &str = "the value contains an invisible character: type it again";
const COMMENT: &str = "a comment ends with \\: remove the backslash";
const TWO: &str =
    "the value contains another variable: put each on its own line, and do not end a line with \\";

/// Parses the contents of a file.
///
/// # Errors
/// All syntax errors up to the first unclosed quote, after which the rest cannot be parsed.
pub fn read(text: &str) -> Result<Vec<Setting>, Vec<Mistake>> {
    let mut reader = Reader { rest: text.chars(), line: 1 };
    let mut settings = Vec::new();
    let mut mistakes = Vec::new();
    while let Some(first) = reader.next() {
        if is_break(first) || first.is_ascii_whitespace() {
            continue;
        }
        if matches!(first, '#' | ';') {
            // Versions of systemd disagree on whether this continues the comment on the next line.
            if reader.key(String::new(), true).0.ends_with('\\') {
                mistakes.push(Mistake { line: reader.line, variable: None, what: COMMENT });
            }
            continue;
        }
        let line = reader.line;
        match reader.setting(first) {
            Ok(setting) => settings.push(setting),
            Err(mistake) => {
                let open = mistake.what == OPEN;
                mistakes.push(Mistake { line, ..mistake });
                if open {
                    break;
                }
            }
        }
    }
    if mistakes.is_empty() { Ok(settings) } else { Err(mistakes) }
}

/// The longest documented variable name that is a prefix of `line`.
fn known(line: &str) -> Option<String> {
    let line = line.trim_start();
    let names = VARIABLES.iter().map(|variable| variable.name).filter(|name| line.starts_with(name));
    names.max_by_key(|name| name.len()).map(str::to_owned)
}

const fn is_break(c: char) -> bool {
    matches!(c, '\n' | '\r')
}

struct Reader<'a> {
    rest: core::str::Chars<'a>,
    line: usize,
}

impl Reader<'_> {
    fn next(&mut self) -> Option<char> {
        let next = self.rest.next();
        self.line += usize::from(next == Some('\n'));
        next
    }

    /// Appends the text up to `=` or the end of the line to `key`, and returns whether there was an `=`. In a comment,
    /// `=` is an ordinary character.
    fn key(&mut self, mut key: String, comment: bool) -> (String, bool) {
        loop {
            match self.rest.clone().next() {
                None => return (key, false),
                Some(c) if is_break(c) => return (key, false),
                Some('=') if !comment => {
                    self.next();
                    return (key, true);
                }
                Some(c) => {
                    self.next();
                    key.push(c);
                }
            }
        }
    }

    fn setting(&mut self, first: char) -> Result<Setting, Mistake> {
        let line = self.line;
        let (key, sign) = self.key(first.to_string(), false);
        let name = key.trim_end().to_owned();
        let error = |what| Mistake { line, variable: known(&key), what };
        if !sign {
            return Err(error(NO_SIGN));
        }
        let is_name = !name.starts_with(|c: char| c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let value = self.value().map_err(|what| Mistake {
            variable: is_plain_name(&name).then(|| name.clone()).or_else(|| known(&name)),
            ..error(what)
        })?;
        if name.starts_with("export ") {
            return Err(error(EXPORT));
        }
        if !is_name {
            return Err(error(NO_NAME));
        }
        let wrong = if value.chars().any(is_hidden) {
            Some(HIDDEN)
        } else if name.starts_with(PREFIX) && value.contains(PREFIX) && value.contains('=') {
            Some(TWO)
        } else {
            None
        };
        match wrong {
            Some(what) if is_plain_name(&name) => Err(Mistake { line, variable: Some(name), what }),
            Some(what) => Err(error(what)),
            None => Ok(Setting { line, name, value }),
        }
    }

    /// Parses the value after `=`, up to the end of the line.
    fn value(&mut self) -> Result<String, &'static str> {
        let mut value = String::new();
        // The length of the value without unquoted trailing whitespace.
        let mut kept = 0;
        let mut plain = false;
        while let Some(c) = self.next() {
            match c {
                c if is_break(c) => break,
                '\\' => {
                    plain = true;
                    // An escaped line break continues the line.
                    if let Some(next) = self.next().filter(|next| !is_break(*next)) {
                        value.push(next);
                    }
                    kept = value.len();
                }
                '\'' | '"' if !plain => {
                    self.quoted(c, &mut value)?;
                    kept = value.len();
                }
                c if c.is_ascii_whitespace() => {
                    if plain {
                        value.push(c);
                    }
                }
                c => {
                    plain = true;
                    value.push(c);
                    kept = value.len();
                }
            }
        }
        value.truncate(kept);
        Ok(value)
    }

    fn quoted(&mut self, quote: char, value: &mut String) -> Result<(), &'static str> {
        loop {
            match self.next() {
                None => return Err(OPEN),
                Some(c) if c == quote => return Ok(()),
                Some(c) if is_break(c) => return Err(OPEN),
                Some('\\') if quote == '"' => match self.next() {
                    None => return Err(OPEN),
                    Some(c) if is_break(c) => {}
                    Some(c @ ('"' | '\\' | '`' | '$')) => value.push(c),
                    Some(c) => value.extend(['\\', c]),
                },
                Some(c) => value.push(c),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String)> {
        read(text).unwrap().into_iter().map(|set| (set.name, set.value)).collect()
    }

    /// The expected values are those that systemd reads from the same lines.
    #[test]
    fn files_are_read_as_systemd_reads_them() {
        for (line, value) in [
            ("A=plain", "plain"),
            ("A = blanks around ", "blanks around"),
            ("A=", ""),
            ("A=two words", "two words"),
            ("A=$HOME and ${HOME} and `id`", "$HOME and ${HOME} and `id`"),
            ("A='single $x \\ \" '", "single $x \\ \" "),
            ("A=\"double \\$x \\\\ \\\" \\n\"", "double $x \\ \" \\n"),
            ("A=\"one\" 'two'", "onetwo"),
            ("A=\"one\"two three ", "onetwo three"),
            ("A=it's", "it's"),
            ("A=a # no comment", "a # no comment"),
            ("A=a\\ b\\\\c\\ ", "a b\\c "),
            ("A=a\\\nb", "ab"),
            ("A=\"a\\\nb\"", "ab"),
            ("A=x=y==", "x=y=="),
            ("A=a\r", "a"),
        ] {
            let read = pairs(&format!("# first\n\n;second = x\n{line}\n  B=next"));
            let expected = [("A".to_owned(), value.to_owned()), ("B".to_owned(), "next".to_owned())];
            assert_eq!(read, expected, "{line}");
        }
        assert_eq!(pairs("A=1\nA=2").len(), 2, "the caller resolves duplicates");
    }

    #[test]
    fn mistakes_name_line_and_variable_and_nothing_else() {
        let secret = "zq7Secret";
        for (text, said) in [
            (format!("X=1\nZIPNET_SECRET {secret}"), format!("line 2, ZIPNET_SECRET: {NO_SIGN}")),
            (format!("# {secret}\\\nA=b"), format!("line 1: {COMMENT}")),
            (format!("X=1\n{secret}"), format!("line 2: {NO_SIGN}")),
            (format!("export ZIPNET_SECRET={secret}"), format!("line 1: {EXPORT}")),
            (format!("ZIPNET_SECRET: {secret}=="), format!("line 1, ZIPNET_SECRET: {NO_NAME}")),
            (format!("ZIPNET_SECRET=\"{secret}\nA=b"), format!("line 1, ZIPNET_SECRET: {OPEN}")),
            (format!("ZIPNET_SECRET='{secret}"), format!("line 1, ZIPNET_SECRET: {OPEN}")),
            (
                format!("ZIPNET_LISTEN=\"a\nZIPNET_SECRET=\"{secret}\n"),
                format!("line 1, ZIPNET_LISTEN: {OPEN}"),
            ),
            (format!("ZIPNET_LISTEN=a\\\nZIPNET_SECRET={secret}\n"), format!("line 1, ZIPNET_LISTEN: {TWO}")),
            (format!("ZIPNET_LISTEN=a ZIPNET_SECRET={secret}\n"), format!("line 1, ZIPNET_LISTEN: {TWO}")),
            (format!("\nZIPNET_SECRET={secret}\u{200b}\n"), format!("line 2, ZIPNET_SECRET: {HIDDEN}")),
        ] {
            let mistakes = read(&text).expect_err(&text);
            assert_eq!(mistakes.iter().map(ToString::to_string).collect::<Vec<_>>(), [said], "{text}");
        }
        assert_eq!(read("one\ntwo\nA=b").expect_err("two lines").len(), 2);
        let shown = format!("{:?}", read(&format!("ZIPNET_SECRET={secret}")).unwrap());
        assert!(!shown.contains(secret), "{shown}");
    }
}
