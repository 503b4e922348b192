//! Generates docs/configuration.md from the key definitions. A test checks that the file matches
//! [`markdown`].

use super::keys::{Absent, Key};
use super::tiers::DOC_SECTIONS;
use std::fmt::Write as _;

const PAGE_HEADER: &str = "\
# Configuration

A node needs no configuration file. The flags of `quorate start` give it an id, a data directory and
its addresses, and all other settings have defaults:

    quorate start --id 1 --dir /data --voters 1@a:9093,2@b:9093,3@c:9093 --secret quorum.secret

This page explains how to change a setting, and then lists the settings in three tiers:

- [Usual settings](#usual-settings) cover addresses, limits and failover.
- [Security settings](#security-settings) enable TLS, authentication and ACLs.
- [Expert settings](#expert-settings) are for tuning, and rarely need to change.

A key that also exists in Kafka has the same meaning as there, unless its row says otherwise.

## Changing a setting

Retention and compaction are not settings of a node. Change them for the whole quorum with
[`quorate quorum policy`](retention.md#disk-space).

A node reads its settings at startup, so restart the node after a change. `quorate start` looks for
each key in three places, and uses the first value that it finds:

1. The command line, as in `--set log.max.bytes=1073741824`. Other users of the machine can read a
   command line, so do not pass passwords this way.
2. The environment, as in `QUORATE_LOG_MAX_BYTES=1073741824`.
3. The file given with `--config`, with lines such as `log.max.bytes=1073741824`.

To get the name of a variable, write the key in upper case, replace its dots with underscores, and
add the prefix `QUORATE_`. The prefix is not doubled, so `QUORATE_CORES` sets `quorate.cores`. If a
key contains `_` or `-`, write `__` or `___` respectively.

The most common keys have their own flags and variables:

| flag of `quorate start` | variable | what it sets |
|---|---|---|
| `--id` | `QUORATE_ID` | `node.id` |
| `--dir` | `QUORATE_DIR` | `metadata.log.dir` |
| `--voters` | `QUORATE_VOTERS` | `controller.quorum.voters` |
| `--join` | `QUORATE_JOIN` | `controller.quorum.bootstrap.servers` |
| `--listen` | `QUORATE_LISTEN` | the listener `CLIENT` in `listeners` |
| `--listen-peers` | `QUORATE_LISTEN_PEERS` | the listener `CONTROLLER` in `listeners` |
| `--config` | `QUORATE_CONFIG` | the path of the configuration file |
| `--from` | `QUORATE_FROM` | the path of a [backup to restore](backup.md#restore-a-backup) |

A node refuses to start if a key is unknown, a value is invalid, or one of these flags contradicts a
value from another place. It also refuses a variable that looks like a misspelled key. Other unknown
`QUORATE_*` variables only cause a warning.

## The configuration file

The file has Java's `.properties` format. It must be encoded in UTF-8, or in UTF-16 with a
byte-order mark. A byte of another encoding, such as Latin-1, is ignored in a comment, and is an
error in a setting. The same applies to the files of users, ACLs and client settings.

- A key with an empty value counts as not set. An empty `authorizer.class.name` is refused if other
  keys configure ACLs.
- Quotes, a `#` after a value, and variables such as `$HOME` are part of the value. They are refused
  in a rack, in the name of a new quorum, and in a data directory that does not exist.
- A path may begin with `~/`, which stands for `$HOME`.
- A relative path is resolved against the working directory, as in Kafka, and causes a warning.
- Some keys also have an older name from the drafts of KIP-595. A file may use both names if their
  values are equal.

The node reports all errors in the file at once, with their line numbers. If the file comes from
Kafka, the message lists the keys to remove, such as `num.network.threads`.
";

const TABLE_HEADER: &str = "| key | default | allowed | meaning |\n|---|---|---|---|\n";

const PAGE_FOOTER: &str = "
## Settings for `quorate server`

[Existing installations](existing-installations.md) may run `quorate server --config FILE`, which
reads only the file. Unlike `quorate start`, that command also requires `process.roles` and
`controller.listener.names`.
";

/// Returns the configuration reference as a Markdown page.
#[must_use]
pub fn markdown() -> String {
    let mut page = PAGE_HEADER.to_owned();
    for tier in DOC_SECTIONS {
        let title = tier.title;
        let introduction = tier.introduction;
        page += &format!("\n## {title}\n\n{introduction}\n\n{TABLE_HEADER}");
        for key in tier.keys {
            write_row(key, &mut page);
        }
    }
    page + PAGE_FOOTER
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
    let kind = key.kind.to_string();
    let allowed = kind.trim_start_matches("a whole number from ");
    let row = writeln!(
        page,
        "| `{}`{aliases} | {default} | {allowed} | {} |",
        key.name, key.doc
    );
    row.expect("a String takes everything");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys;
    use std::path::Path;

    /// Checks that docs/configuration.md is current. Regenerate it with
    /// `REWRITE=1 cargo test -p quorate-config configuration_page`.
    #[test]
    fn configuration_page_matches_the_table_of_keys() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/configuration.md");
        if std::env::var_os("REWRITE").is_some() {
            std::fs::write(&path, markdown()).unwrap();
        }
        let page = std::fs::read_to_string(&path).unwrap();
        assert!(page == markdown(), "docs/configuration.md is out of date");
    }

    #[test]
    fn key_descriptions_do_not_break_the_markdown_table() {
        for key in keys::ALL {
            assert!(!key.doc.contains(['|', '\n']), "{}", key.name);
        }
    }
}
