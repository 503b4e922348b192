//! Groups the commands in `quorate --help`, which clap would print as one list.

use super::args::Cli;
use clap::CommandFactory;
use clap::builder::StyledStr;
use std::fmt::Write;

/// The heading and the commands of each group, with the daily ones first.
const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Keys",
        &[
            "put", "get", "delete", "list", "watch", "history", "import", "lock",
        ],
    ),
    ("The log", &["append", "tail", "group"]),
    (
        "Run and operate a quorum",
        &["dev", "start", "quorum", "top"],
    ),
    ("Security", &["secret", "user", "acl", "certs"]),
    (
        "Back up and repair",
        &[
            "snapshot",
            "archive",
            "copy-keys",
            "log",
            "recover",
            "checkpoint",
        ],
    ),
    (
        "Installations with configuration files",
        &["format", "server", "security", "random-uuid"],
    ),
    ("Shell and manual", &["completions", "man"]),
];

/// Returns the definition of the command line, with the grouped help.
pub(super) fn command_with_groups() -> clap::Command {
    let command = Cli::command();
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for name in names {
            let about = command
                .find_subcommand(name)
                .and_then(clap::Command::get_about);
            let about = about.expect("each command of a group exists and has a description");
            let _ = writeln!(template, "  {literal}{name:13}{literal:#}{about}");
        }
    }
    let _ = write!(
        template,
        "\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_each_command_once() {
        let mut command = command_with_groups();
        let help = command.render_help().to_string();
        let visible = command.get_subcommands().filter(|sub| !sub.is_hide_set());
        for name in visible
            .map(clap::Command::get_name)
            .filter(|name| *name != "help")
        {
            assert_eq!(
                help.matches(&format!("\n  {name} ")).count(),
                1,
                "{name}: {help}"
            );
        }
    }
}
