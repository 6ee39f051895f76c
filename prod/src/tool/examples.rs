//! The examples in the help of the most common commands.

use clap::Command;

/// Each example appears in the help of the command with which it begins.
const EXAMPLES: &[&str] = &[
    "zipnet join descriptor.json --fingerprint DIGITS",
    "zipnet join --install-service",
    "zipnet publish --state-dir demo/client-1 hello",
    "zipnet publish --instance acme.test --file message.txt",
    "zipnet tail --descriptor descriptor.json --skip-empty --time",
    "zipnet tail --descriptor descriptor.json --resume position --format json",
    "zipnet local --page",
    "zipnet local --silent --keep demo",
    "zipnet deployment request mine client --instance acme.test --to dana.request",
    "zipnet deployment add acme client --request dana.request",
    "zipnet deployment remove acme server-3 --dry-run",
    "zipnet deployment set acme --max-absent 20% --send-delay 3",
    "zipnet deployment apply acme received/deployment.toml",
    "zipnet status --state-dir demo/server-1",
    "zipnet status --endpoint 127.0.0.1:9100 --format json",
    "zipnet wait rounds --count 3 --state-dir demo/client-1",
    "zipnet receipt verify receipts/* --descriptor descriptor.json",
];

/// Adds the examples to a command or to its subcommands. `path` is its full name, such as `zipnet deployment`.
pub(super) fn add(command: Command, path: &str) -> Command {
    let prefix = format!("{path} ");
    if command.has_subcommands() {
        return command.mut_subcommands(|subcommand| {
            let path = format!("{prefix}{}", subcommand.get_name());
            add(subcommand, &path)
        });
    }
    let examples: Vec<_> = EXAMPLES.iter().copied().filter(|example| example.starts_with(&prefix)).collect();
    if examples.is_empty() {
        return command;
    }
    let style = *command.get_styles().get_header();
    let rest = command.get_after_help().map(|text| format!("\n\n{text}")).unwrap_or_default();
    command.after_help(format!("{style}Examples:{style:#}\n  {}{rest}", examples.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use super::EXAMPLES;
    use crate::tool::command;

    fn filled(example: &str) -> String {
        example.replace("DIGITS", &"0".repeat(64))
    }

    #[test]
    fn examples_parse() {
        for example in EXAMPLES {
            if let Err(error) = command().try_get_matches_from(filled(example).split(' ')) {
                panic!("{example}\n{error}");
            }
        }
    }

    #[test]
    fn examples_fit_80_columns_of_help() {
        for example in EXAMPLES {
            let typed = filled(example);
            let arguments = typed.split(' ').chain(["--help"]);
            let parsed = command().term_width(80).try_get_matches_from(arguments);
            let help = parsed.expect_err("clap returns the help as an error").to_string();
            assert!(help.contains(&format!("\n  {example}\n")), "{example}\n{help}");
        }
    }
}
