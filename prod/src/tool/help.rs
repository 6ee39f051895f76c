//! The top-level help of `zipnet`, in which the commands are grouped by task.

use clap::Command;

/// The groups of commands, in the order of the help.
pub(super) type Groups = Vec<(&'static str, Vec<Command>)>;

/// Adds the commands. Clap lists all subcommands under one heading, so each group is rendered as a command of its own.
pub(super) fn grouped(command: Command, groups: Groups) -> Command {
    let style = *command.get_styles().get_header();
    let heading = |title: &str| format!("{style}{title}:{style:#}\n");
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (title, commands) in &groups {
        let visible = commands.iter().filter(|it| !it.is_hide_set());
        let summaries = visible.map(|it| {
            Command::new(it.get_name().to_owned()).about(it.get_about().cloned().unwrap_or_default())
        });
        let mut group =
            Command::new("zipnet").max_term_width(super::HELP_WIDTH_MAX).disable_help_subcommand(true);
        group = group.subcommands(summaries).help_template("{subcommands}");
        template += &format!("{}  {}\n\n", heading(title), group.render_help().ansi().to_string().trim());
    }
    template += &(heading("Options") + "{options}{after-help}");
    command.help_template(template).subcommands(groups.into_iter().flat_map(|(_, commands)| commands))
}
