//! Lists the subcommands in groups, which clap cannot do by itself.

use clap::Command;

const COMMAND_GROUPS: [(&str, &[&str]); 5] = [
    (
        "Measure your own hosts",
        &["hosts", "commit", "flamegraph", "floor", "soak"],
    ),
    (
        "Compare with other systems",
        &[
            "rivals",
            "compare",
            "volumes",
            "keys",
            "calls",
            "readers",
            "fleet",
            "libraries",
            "etcd",
            "kubernetes",
            "report",
        ],
    ),
    (
        "Measure a quorum on this machine",
        &[
            "failover",
            "slow-voter",
            "transfer",
            "disturbed",
            "reading",
            "scale",
            "secured",
            "settings",
        ],
    ),
    (
        "Find out what a commit costs",
        &["stages", "costs", "loops"],
    ),
    (
        "Measure the storage engine",
        &["log", "start", "snapshot", "key-index"],
    ),
];

pub(crate) fn group_subcommands(command: Command) -> Command {
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in COMMAND_GROUPS {
        template += &format!("\n{heading}:\n");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            template += &format!("  {name:12}{}\n", about.expect("a documented subcommand"));
        }
    }
    let visible = command.get_subcommands().filter(|one| !one.is_hide_set());
    let grouped = COMMAND_GROUPS.iter().flat_map(|(_, names)| *names);
    assert_eq!(
        visible.count(),
        grouped.count(),
        "each subcommand needs a group"
    );
    command.help_template(template + "\nOptions:\n{options}")
}
