//! The command-line reference, from the definitions behind `--help`.

use clap::builder::StyledStr;
use clap::{Arg, Command, CommandFactory};

use super::markdown::{Page, code, sentence};
use crate::args::Arguments;

const HEADER: [&str; 3] = ["Argument", "Default", "Description"];

pub(super) fn page() -> Page {
    let mut root = Arguments::command().disable_help_subcommand(true);
    root.build();
    let commands = subcommands(&root);

    let mut page = Page::new("Command line");
    page.block("`meridian COMMAND --help` prints the same information, and `meridian --version` identifies the build.");
    let leaves = commands.iter().filter(|command| !command.has_subcommands());
    page.table(["Command", "Description"], leaves.map(|command| [link(command), text(command.get_about())]));

    page.block("## Global flags");
    page.table(HEADER, root.get_arguments().filter(|argument| argument.is_global_set()).map(row));

    for (index, command) in commands.iter().enumerate() {
        page.block(format!("## {}", name(command)));
        page.block(text(command.get_long_about().or(command.get_about())));
        let usage = Command::clone(command).render_usage().to_string();
        page.block(format!("```text\n{}\n```", usage.trim_start_matches("Usage: ")));

        let own = rows(command);
        match commands[..index].iter().find(|earlier| !own.is_empty() && rows(earlier) == own) {
            Some(earlier) => page.block(format!("Takes the same flags as {}.", link(earlier))),
            None => page.table(HEADER, own),
        }
    }
    page
}

/// All commands below this one, each before its own subcommands.
fn subcommands(command: &Command) -> Vec<&Command> {
    let visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    visible.flat_map(|child| std::iter::once(child).chain(subcommands(child))).collect()
}

fn name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

fn link(command: &Command) -> String {
    format!("[`{}`](#{})", name(command), name(command).replace(' ', "-"))
}

fn text(help: Option<&StyledStr>) -> String {
    sentence(&help.map(StyledStr::to_string).unwrap_or_default())
}

fn rows(command: &Command) -> Vec<[String; 3]> {
    let is_listed =
        |argument: &&Arg| !argument.is_hide_set() && !argument.is_global_set() && argument.get_id() != "help";
    command.get_arguments().filter(is_listed).map(row).collect()
}

fn row(argument: &Arg) -> [String; 3] {
    let takes_value = argument.get_action().takes_values();
    let short = argument.get_short().map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let help = argument.get_long_help().or(argument.get_help()).map(StyledStr::to_string).unwrap_or_default();

    // A default that is computed at startup is described at the end of the help text.
    let (help, computed_default) = help.split_once("[default: ").unwrap_or((&help, ""));
    let default = match argument.get_default_values() {
        _ if argument.is_required_set() => "required".to_owned(),
        [value] if takes_value => code(&value.to_string_lossy()),
        _ => computed_default.trim_end_matches(']').to_owned(),
    };

    let mut description = sentence(help);
    for value in argument.get_possible_values().iter().filter(|_| takes_value) {
        description += &format!(" {}: {}", code(value.get_name()), text(value.get_help()));
    }
    if let Some(variable) = argument.get_env() {
        description += &format!(" Environment: {}.", code(&variable.to_string_lossy()));
    }

    [code(&format!("{short}{argument}")), default, description]
}
