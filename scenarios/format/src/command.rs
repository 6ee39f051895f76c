//! The command lines that a step runs on a machine, and the small part of a shell's syntax that they may use.

use core::fmt;
use core::str::FromStr;

use crate::argument::{quoted, text};
use crate::body::{Argument, Shape};
use crate::diagnostic::Kind;
use crate::reader::{Reader, Value};

/// What stands before a command that continues on the same machines.
pub(crate) const PROMPT: &str = "$ ";

/// The commands of `zipnet` that only ask a running node.
const QUERIES: [&str; 6] = ["status", "health", "nodes", "members", "plan", "wait"];
/// Those that control one.
const ORDERS: [&str; 6] = ["stop", "leave", "retire", "transfer-leadership", "approve", "refuse"];

/// How many braces a word may have. Each multiplies the words that it stands for.
const BRACES_MAX: usize = 4;

/// Commands that run one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script(pub Vec<Command>);

/// One command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// As it was typed, with any continuation lines.
    pub text: String,
    /// Its parts between `&&`.
    pub calls: Vec<Call>,
    /// Lines that it must print.
    pub output: Vec<Pattern>,
}

/// One program and its arguments, or one assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Call {
    /// Whether it began with `!`.
    pub must_fail: bool,
    /// Without quotes, and before any expansion. There is at least one.
    pub words: Vec<String>,
    /// Where its results go, if not to the terminal.
    pub redirect: Option<Redirect>,
}

/// `>FILE` or `>>FILE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// The file, before any expansion.
    pub path: String,
    /// Whether its content stays.
    pub appends: bool,
}

/// A line of output. `…` stands for any text, and `<name>` for a word that becomes the variable `$name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern(pub String);

impl Script {
    /// Every program that it runs.
    pub fn calls(&self) -> impl Iterator<Item = &Call> {
        self.0.iter().flat_map(|command| &command.calls)
    }

    /// Whether it may change anything.
    #[must_use]
    pub fn is_change(&self) -> bool {
        !self.calls().all(Call::is_query)
    }

    /// Whether it starts its machine's node.
    #[must_use]
    pub fn starts_a_node(&self) -> bool {
        let mut words = self.calls().flat_map(|call| &call.words);
        words.any(|word| ["start", "enable", "--start"].contains(&word.as_str()))
    }

    /// Whether it needs the files of a deployment, and not only its running nodes.
    #[must_use]
    pub fn uses_files(&self) -> bool {
        self.calls().any(|call| match call.start()[..] {
            ["zipnet", command, ..] => !QUERIES.contains(&command) && !ORDERS.contains(&command),
            ["systemctl" | "sleep", ..] => false,
            _ => call.assignment().is_none(),
        })
    }
}

impl Call {
    /// Its first three words.
    #[must_use]
    pub fn start(&self) -> Vec<&str> {
        self.words.iter().take(3).map(String::as_str).collect()
    }

    /// The name and the value, if it is `name=value`.
    #[must_use]
    pub fn assignment(&self) -> Option<(&str, &str)> {
        let [word] = &self.words[..] else { return None };
        word.split_once('=').filter(|(name, _)| is_name(name))
    }

    /// Whether it is `zipnet deployment apply` without a file.
    #[must_use]
    pub fn takes_offers(&self) -> bool {
        let has_file = self.words.get(4).is_some_and(|word| !word.starts_with('-'));
        self.start() == ["zipnet", "deployment", "apply"] && !has_file
    }

    fn is_query(&self) -> bool {
        let only_reads = match self.start()[..] {
            ["zipnet", "deployment", "check"] | ["zipnet", "descriptor", "show" | "verify"] => true,
            ["zipnet", "refuse"] | ["sleep", ..] => true,
            ["zipnet", command, ..] => QUERIES.contains(&command),
            _ => self.assignment().is_some(),
        };
        self.redirect.is_none() && (only_reads || self.must_fail)
    }

    fn parse(words: &[String]) -> Result<Self, String> {
        let mut call = Self::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if word == "!" && call.words.is_empty() {
                call.must_fail = true;
            } else if let Some(rest) = word.strip_prefix('>') {
                let path = rest.trim_start_matches('>');
                let path = if path.is_empty() { words.next().ok_or("a file after `>`")? } else { path };
                call.redirect = Some(Redirect { path: path.to_owned(), appends: rest.starts_with('>') });
            } else if is_unsupported(word) {
                let instead = match word.as_str() {
                    "|" => " (to search the output, write the expected line below the command)",
                    _ if call.words.first().is_some_and(|first| first == "for") => {
                        " (a prompt can name several machines)"
                    }
                    _ => "",
                };
                return Err(format!("plain commands, joined only by `&&`, without `{word}`{instead}"));
            } else if !call.words.is_empty() || !["sudo", "export"].contains(&word.as_str()) {
                call.words.push(word.clone());
            }
        }
        if call.words.is_empty() { Err("a program".to_owned()) } else { Ok(call) }
    }
}

/// Whether a text can be the name of a variable.
#[must_use]
pub fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
}

fn is_unsupported(word: &str) -> bool {
    let is_operator = ["|", "||", "&"].contains(&word) || word.starts_with('<') || word.starts_with("2>");
    let lists = Vec::from_iter(word.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0)));
    let has_odd_braces =
        word.matches('{').count() > BRACES_MAX || lists.iter().any(|list| list.contains(".."));
    is_operator || has_odd_braces || word.ends_with(';') || word.contains("$(") || word.contains('`')
}

impl Command {
    /// Its text without the line breaks of continuation lines.
    #[must_use]
    pub fn on_one_line(&self) -> String {
        Vec::from_iter(self.text.split("\\\n").map(str::trim)).join(" ")
    }

    /// The error says what was expected.
    fn parse(text: &str) -> Result<Self, String> {
        let words = shlex::split(&text.replace("\\\n", " ")).ok_or("a closing quote")?;
        let calls = words.split(|word| word == "&&").map(Call::parse).collect::<Result<_, _>>()?;
        Ok(Self { text: text.to_owned(), calls, output: Vec::new() })
    }
}

impl Pattern {
    /// The name of the variable that it sets.
    #[must_use]
    pub fn variable(&self) -> Option<&str> {
        self.parts().map(|(_, name, _)| name)
    }

    /// If a line of `output` matches, the word in place of `<name>`, or else an empty text.
    #[must_use]
    pub fn find<'a>(&self, output: &'a str) -> Option<&'a str> {
        let Some((before, _, after)) = self.parts() else {
            return output.lines().any(|line| matches(&self.0, line)).then_some("");
        };
        output.lines().find_map(|line| {
            let mut words =
                line.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
            words.find(|word| matches(&format!("{before}{word}{after}"), line))
        })
    }

    /// The part of `output` that follows the first matching line.
    #[must_use]
    pub fn after<'a>(&self, output: &'a str) -> &'a str {
        let earlier = output.split_inclusive('\n').take_while(|line| self.find(line).is_none());
        let rest = &output[earlier.map(str::len).sum::<usize>()..];
        rest.split_once('\n').map_or("", |(_, after)| after)
    }

    fn parts(&self) -> Option<(&str, &str, &str)> {
        let (before, rest) = self.0.split_once('<')?;
        let (name, after) = rest.split_once('>')?;
        is_name(name).then_some((before, name, after))
    }
}

/// Compares a whole line. Any amount of white space counts as one space.
fn matches(pattern: &str, line: &str) -> bool {
    let [pattern, line] = [pattern, line].map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
    let mut parts = pattern.split('…');
    let Some(mut rest) = line.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.ends_with(last)
}

impl FromStr for Script {
    /// What was expected.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut commands: Vec<Command> = Vec::new();
        let mut lines = text.lines().filter(|line| !is_blank(line));
        while let Some(line) = lines.next() {
            if let Some(typed) = line.strip_prefix(PROMPT) {
                let mut typed = typed.trim_end().to_owned();
                while typed.ends_with('\\') {
                    typed = format!("{typed}\n{}", lines.next().ok_or("a line after `\\`")?.trim_end());
                }
                commands.push(Command::parse(&typed)?);
            } else {
                let last = commands.last_mut().ok_or("`$ ` before a command")?;
                last.output.push(Pattern(line.trim().to_owned()));
            }
        }
        let is_vague =
            |command: &Command| command.output.is_empty() && command.calls.iter().any(|call| call.must_fail);
        if commands.iter().any(is_vague) {
            return Err(
                "a line of the error below a command with `!`, so that no other failure passes".to_owned()
            );
        }
        if commands.is_empty() { Err("a command".to_owned()) } else { Ok(Self(commands)) }
    }
}

/// Whether a line is empty, or a comment.
pub(crate) fn is_blank(line: &str) -> bool {
    line.trim().is_empty() || line.trim_start().starts_with('#')
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for command in &self.0 {
            writeln!(f, "{PROMPT}{}", command.text)?;
            command.output.iter().try_for_each(|Pattern(line)| writeln!(f, "{line}"))?;
        }
        Ok(())
    }
}

impl Argument for Script {
    fn shape() -> Shape {
        Shape::Text
    }

    fn read(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<Self> {
        let parsed = text(reader, value, || Self::shape().words())?.parse();
        parsed
            .map_err(|expected: String| reader.error(Kind::Syntax, value.span(), expected, "these commands"))
            .ok()
    }

    fn write(&self) -> Option<String> {
        Some(quoted(&self.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(text: &str) -> Script {
        text.parse().expect("it is valid")
    }

    #[test]
    fn a_line_has_calls_with_quotes_and_redirections() {
        let parsed = script("$ sudo cp 'a b' \\\n  c && ! echo x >>$conf.env # why\nsome … output");
        let [command] = &parsed.0[..] else { panic!("{parsed:?}") };
        assert_eq!(command.calls[0].words, ["cp", "a b", "c"]);
        assert!(command.calls[1].must_fail);
        assert_eq!(command.calls[1].redirect, Some(Redirect { path: "$conf.env".to_owned(), appends: true }));
        assert_eq!(script(&parsed.to_string()), parsed);
    }

    #[test]
    fn other_syntax_is_refused() {
        for line in [
            "a | b",
            "a; b",
            "a $(b)",
            "a <b",
            "a 2>&1",
            "a &&",
            "a 'b",
            "a >",
            "a \\",
            "! a",
            "a {1..3}",
            "a {,}{,}{,}{,}{,}",
        ] {
            assert!(format!("$ {line}").parse::<Script>().is_err(), "{line}");
        }
    }

    #[test]
    fn a_pattern_matches_a_whole_line() {
        let output = "node   server ab12\nupdated allowed-servers\n";
        let find = |pattern: &str| Pattern(pattern.to_owned()).find(output);
        assert_eq!([find("updated allowed-servers"), find("…allowed…")], [Some(""); 2]);
        assert_eq!([find("updated"), find("…allowed"), find("node … <id> x")], [None; 3]);
        assert_eq!([find("node server <id>"), find("node … <id>")], [Some("ab12"); 2]);
    }

    #[test]
    fn only_some_commands_change_anything_or_need_files() {
        let kinds = |line: &str| [script(line).is_change(), script(line).uses_files()];
        assert_eq!(kinds("$ zipnet wait rounds"), [false, false]);
        assert_eq!(kinds("$ zipnet deployment check $dir"), [false, true]);
        assert_eq!(kinds("$ systemctl restart $unit"), [true, false]);
        assert_eq!(kinds("$ cp a b"), [true, true]);
    }
}
