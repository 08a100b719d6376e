//! The list of commands, from the definitions behind `--help`.

use clap::builder::StyledStr;
use clap::{Command, CommandFactory};

use super::markdown::{Page, code, sentence};
use crate::args::Arguments;

pub(super) fn page() -> Page {
    let mut root = Arguments::command().disable_help_subcommand(true);
    root.build();
    let leaves = subcommands(&root).into_iter().filter(|command| !command.has_subcommands());

    let mut page = Page::new("Command line");
    page.block("`meridian COMMAND --help` describes a command's flags, with their defaults and environment variables.");
    page.table(["Command", "Description"], leaves.map(row));
    page
}

/// All commands below this one, each before its own subcommands.
fn subcommands(command: &Command) -> Vec<&Command> {
    let visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    visible.flat_map(|child| std::iter::once(child).chain(subcommands(child))).collect()
}

fn row(command: &Command) -> [String; 2] {
    let name = command.get_bin_name().unwrap_or(command.get_name());
    let about = command.get_about().map(StyledStr::to_string).unwrap_or_default();
    [code(name), sentence(&about)]
}
