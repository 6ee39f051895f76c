//! Generates the tables of `docs/reference/commands.md` from what programs print for `-h`. The simulator's tests
//! include this file too.

#[path = "../../../core/facts/src/manual.rs"]
mod manual;

/// Asserts that the page lists all commands of a program, in the groups of its help. `output` runs the program.
pub(crate) fn assert_listed(program: &str, output: impl Fn(&[&str]) -> String) {
    let groups = groups(&output(&["-h"]));
    assert!(!groups.is_empty(), "the help of {program} lists no commands");
    let mut text = String::new();
    for (title, commands) in &groups {
        if groups.len() > 1 {
            text += &format!("### {title}\n\n");
        }
        text += &format!("| command | meaning |\n|---|---|\n{}\n", rows(program, &[], commands, &output));
    }
    manual::assert_current("commands.md", program, &text);
}

/// The name and the description of each command.
type Commands = Vec<(String, String)>;

/// One row for each of these commands, followed by the rows of its subcommands.
fn rows(program: &str, parent: &[&str], commands: &Commands, output: &impl Fn(&[&str]) -> String) -> String {
    let mut text = String::new();
    for (name, about) in commands.iter().filter(|(name, _)| name != "help") {
        let path = [parent, &[name.as_str()]].concat();
        let (command, about) =
            (format!("{program} {}", path.join(" ")), format!("{}.", about.trim_end_matches('.')));
        text += &format!("| `{command}` | {} |\n", manual::meaning(&command, &about));
        let groups = groups(&output(&[&path[..], &["-h"]].concat()));
        if let Some((_, subcommands)) = groups.iter().find(|(title, _)| title == "Commands") {
            text += &rows(program, &path, subcommands, output);
        }
    }
    text
}

/// The titled lists of commands in a help text. They stand between the usage and the arguments or options.
fn groups(help: &str) -> Vec<(String, Commands)> {
    let paragraphs = help.split("\n\n").skip_while(|text| !text.starts_with("Usage:")).skip(1);
    let lists =
        paragraphs.take_while(|text| !text.starts_with("Arguments:") && !text.starts_with("Options:"));
    let mut groups = Vec::new();
    for (title, list) in lists.filter_map(|text| text.split_once(":\n")) {
        let mut commands = Commands::new();
        for line in list.lines() {
            match commands.last_mut() {
                // A description that is wrapped continues with a deeper indentation.
                Some((_, about)) if line.starts_with("   ") => *about = format!("{about} {}", line.trim()),
                _ => {
                    let (name, about) = line.trim().split_once(' ').unwrap_or((line.trim(), ""));
                    commands.push((name.to_owned(), about.trim().to_owned()));
                }
            }
        }
        groups.push((title.to_owned(), commands));
    }
    groups
}
