//! Generates docs/configuration.md from the key definitions. A test checks that the file matches
//! [`markdown`].

use super::keys::{self, Absent, Key};
use std::fmt::Write as _;

const HEAD: &str = "\
# Configuration

This page lists all configuration keys of a node, and the ways to set them.

`quorate start` takes a key from `--set KEY=VALUE`, else from an environment variable, else from the
file of `--config`. The variable `QUORATE_LOG_MAX_BYTES` sets `log.max.bytes`, and `QUORATE_CORES`
sets `quorate.cores`. In a variable's name, `__` stands for `_` and `___` for `-`. Other users of
the machine can read a command line, so keep passwords out of `--set`.

| flag of `quorate start` | its variable | the keys that it stands for |
|---|---|---|
| `--id` | `QUORATE_ID` | `node.id` |
| `--dir` | `QUORATE_DIR` | `metadata.log.dir` |
| `--voters` | `QUORATE_VOTERS` | `controller.quorum.voters` |
| `--join` | `QUORATE_JOIN` | `controller.quorum.bootstrap.servers` |
| `--listen` | `QUORATE_LISTEN` | the listener `CLIENT` in `listeners` |
| `--listen-peers` | `QUORATE_LISTEN_PEERS` | the listener `CONTROLLER` in `listeners` |
| `--config` | `QUORATE_CONFIG` | |

The command needs no `process.roles` and no `controller.listener.names`. It refuses a flag whose key
has another value elsewhere, and a variable that resembles a key but is none. Other `QUORATE_*`
variables get a warning.

`quorate server --config FILE` reads only the file, in Java's `.properties` format. It may be in
UTF-8, in Latin-1, or in UTF-16 with a byte-order mark. Keys that Kafka has too keep Kafka's
meaning, unless their row says otherwise. All other keys are Quorate's own.

A node refuses to start with an unknown key or an invalid value. One message lists the faults of
the file with their lines. For a file from Kafka, it lists the keys to remove, such as
`num.network.threads`.

- An empty value counts as absent. Quotes and a `#` after a value are part of the value.
- A path may begin with `~/` for `$HOME`.
- A relative path begins in the working directory, as in Kafka. The node warns of it.

The smallest file for node 1 of three:

    node.id=1
    process.roles=controller
    controller.quorum.bootstrap.servers=one.example:9093,two.example:9093,three.example:9093
    listeners=CLIENT://:9092,CONTROLLER://:9093
    controller.listener.names=CONTROLLER
    log.dirs=/var/lib/quorate

The older names come from the drafts of KIP-595. A file may use both names of a key if the
values are equal.

| key | default | allowed | meaning |
|---|---|---|---|
";

/// Returns the configuration reference as a Markdown page.
#[must_use]
pub fn markdown() -> String {
    let mut page = HEAD.to_owned();
    for key in keys::ALL {
        write_row(key, &mut page);
    }
    page
}

fn write_row(key: &Key, page: &mut String) {
    let aliases: Vec<_> = key.aliases.iter().map(|name| format!("`{name}`")).collect();
    let aliases = if aliases.is_empty() {
        String::new()
    } else {
        format!("; older name {}", aliases.join(", "))
    };
    let default = match key.default {
        Absent::Required => "none, required".to_owned(),
        Absent::Value(value) => format!("`{value}`"),
        Absent::Derived(words) => words.to_owned(),
    };
    let row = writeln!(
        page,
        "| `{}`{aliases} | {default} | {} | {} |",
        key.name, key.kind, key.doc
    );
    row.expect("a String takes everything");
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Checks that docs/configuration.md is current. Regenerate it with
    /// `REWRITE=1 cargo test -p quorate-config configuration_page`.
    #[test]
    fn configuration_page_is_the_table_of_keys() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/configuration.md");
        if std::env::var_os("REWRITE").is_some() {
            std::fs::write(&path, markdown()).unwrap();
        }
        let page = std::fs::read_to_string(&path).unwrap();
        assert!(page == markdown(), "docs/configuration.md is out of date");
    }

    #[test]
    fn nothing_in_the_table_breaks_the_table() {
        for key in keys::ALL {
            assert!(!key.doc.contains(['|', '\n']), "{}", key.name);
        }
    }
}
