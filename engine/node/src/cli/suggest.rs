//! Suggests the intended command when the user types one that does not exist.
//!
//! clap compares spelling only, and only among the commands of one level, so it offers `get` for
//! `set` and nothing for `gte`. This module also knows transposed letters, the commands of other
//! levels, and the vocabulary of similar tools. If it finds nothing, clap's own message is used.

use clap::Command;
use clap::error::{ContextKind, ErrorKind};

/// Commands, each with the words that etcdctl, Consul, Kafka and similar tools use for it.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("put", &["set", "write", "create", "update", "txn", "cas"]),
    ("get", &["read"]),
    ("delete", &["del", "rm", "remove", "unset"]),
    ("list", &["ls", "keys", "range", "scan"]),
    ("watch", &["subscribe", "sub"]),
    ("append", &["produce", "publish", "pub", "send"]),
    ("tail", &["consume", "follow", "cat"]),
    ("start", &["run", "serve", "agent", "init", "join"]),
    ("start --from BACKUP", &["restore"]),
    ("quorum", &["cluster", "raft", "metadata-quorum"]),
    ("quorum describe", &["status", "stat", "health", "info"]),
    ("quorum describe", &["member", "members", "voters", "nodes"]),
    ("quorum describe", &["endpoint", "leader", "alarm"]),
    ("quorum describe", &["list", "ls", "show", "cluster status"]),
    ("quorum transfer", &["move-leader", "transfer-leader"]),
    ("quorum add-voter", &["add", "add-controller", "promote"]),
    ("quorum add-voter", &["member add", "member promote"]),
    ("quorum remove-voter", &["remove", "delete", "del", "rm"]),
    (
        "quorum remove-voter",
        &["member remove", "remove-controller"],
    ),
    ("quorum policy", &["compact", "compaction", "retention"]),
    ("snapshot save", &["backup", "create"]),
    ("snapshot inspect", &["snapshot status", "snapshot info"]),
    ("snapshot inspect", &["verify"]),
    ("log dump", &["cat", "log show"]),
    ("log verify", &["check", "fsck"]),
    ("group", &["consumer-groups"]),
    ("group list", &["ls"]),
    ("group describe", &["get", "group status", "group show"]),
    ("group delete", &["remove", "del", "rm"]),
    ("user", &["auth"]),
    ("user add", &["create", "set", "passwd"]),
    ("user remove", &["delete", "del", "rm"]),
    ("user list", &["ls", "get", "describe", "user show"]),
    ("acl", &["role", "permission"]),
    ("acl add", &["create", "set", "grant", "grant-role"]),
    ("acl remove", &["delete", "del", "rm", "revoke"]),
    ("acl list", &["ls", "get", "describe", "acl show"]),
    ("--version", &["version"]),
    ("--help", &["help"]),
];

/// Flags of etcdctl, each with advice on what to use instead.
const ETCDCTL_FLAGS: &[(&str, &str)] = &[
    ("--endpoints", "Give the addresses in --bootstrap-server"),
    (
        "--prefix",
        "`quorate list` and `quorate watch` take a prefix as their argument",
    ),
    (
        "--cacert",
        "Put TLS settings into the file of --command-config",
    ),
    ("--user", "Put the login into the file of --command-config"),
];

/// A word that suggests a command.
struct Candidate {
    word: String,
    /// The full command without `quorate`, such as `quorum describe`.
    command_path: String,
    is_synonym: bool,
}

/// Returns an error message with a suggestion, if `error` reports an unknown command that resembles
/// a command of `root`, or a flag of etcdctl. `arguments` excludes the name of the binary.
pub(super) fn suggestion_message(
    root: &Command,
    error: &clap::Error,
    arguments: &[String],
) -> Option<String> {
    if error.kind() == ErrorKind::UnknownArgument {
        let typed = error.get(ContextKind::InvalidArg)?.to_string();
        let (flag, advice) = ETCDCTL_FLAGS.iter().find(|(flag, _)| *flag == typed)?;
        return Some(format!(
            "unexpected argument '{flag}'. {advice} (see --help)"
        ));
    }
    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }
    let typed = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let mut parent = root;
    let mut prefix = String::new();
    let mut rest = arguments.iter();
    for argument in rest.by_ref() {
        if let Some(command) = parent.find_subcommand(argument) {
            parent = command;
            prefix = format!("{prefix}{argument} ");
        } else if *argument == typed {
            break;
        }
    }
    let next = rest.next().map_or("", String::as_str);
    let paths = best_matches(root, &prefix, &typed.to_lowercase(), next);
    if paths.is_empty() {
        return None;
    }
    let commands = Vec::from_iter(paths.iter().map(|path| format!("`quorate {path}`")));
    Some(format!(
        "unrecognized subcommand '{}'. Did you mean {}? (see --help)",
        typed.escape_debug(),
        commands.join(" or ")
    ))
}

/// Returns the commands that match the unknown word `typed` best. On the command line, that word
/// follows the valid commands in `prefix` and precedes `next`.
fn best_matches(root: &Command, prefix: &str, typed: &str, next: &str) -> Vec<String> {
    let mut candidates = Vec::new();
    collect_command_candidates(root, "", &mut candidates);
    for &(path, words) in SYNONYMS {
        candidates.extend(words.iter().map(|&word| Candidate {
            word: word.to_owned(),
            command_path: path.to_owned(),
            is_synonym: true,
        }));
    }
    // Consul nests its key commands, as in `consul kv put`.
    let typed = if typed == "kv" { next } else { typed };
    let phrase = match prefix {
        "" => format!("{typed} {next}"),
        _ => format!("{prefix}{typed}"),
    };
    // The lowest rank wins. Among equally close matches, the least nested command is preferred.
    let rank = |candidate: &Candidate| {
        let is_below_prefix = candidate.command_path.starts_with(prefix);
        let distance: u8 = match (candidate.word == typed, is_below_prefix) {
            _ if candidate.word == phrase => 0,
            (true, true) => 1,
            (false, true) if is_typo(typed.as_bytes(), candidate.word.as_bytes()) => 2,
            (true, false) => 3,
            _ => return None,
        };
        let words = candidate.command_path.split(' ');
        let depth = words.take_while(|word| !word.starts_with("--")).count();
        Some((distance, depth, candidate.is_synonym))
    };
    let Some(best) = candidates.iter().filter_map(rank).min() else {
        return Vec::new();
    };
    candidates.retain(|candidate| rank(candidate) == Some(best));
    let mut paths = Vec::from_iter(
        candidates
            .into_iter()
            .map(|candidate| candidate.command_path),
    );
    paths.dedup();
    paths
}

/// Adds the commands at all levels below `parent` to `candidates`.
fn collect_command_candidates(parent: &Command, prefix: &str, candidates: &mut Vec<Candidate>) {
    for command in parent.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        let word = command.get_name().to_owned();
        let command_path = format!("{prefix}{word}");
        collect_command_candidates(command, &format!("{command_path} "), candidates);
        candidates.push(Candidate {
            word,
            command_path,
            is_synonym: false,
        });
    }
}

/// Returns whether the words differ by at most one wrong, extra or missing letter, or by one
/// transposition of adjacent letters.
fn is_typo(typed: &[u8], word: &[u8]) -> bool {
    let common = typed.iter().zip(word).take_while(|(a, b)| a == b).count();
    let typed = &typed[common..];
    let word = &word[common..];
    match (typed, word) {
        ([a, b, left @ ..], [c, d, right @ ..]) if (a, b) == (d, c) && left == right => true,
        ([_, left @ ..], [_, right @ ..]) => left == right || left == word || typed == right,
        _ => typed.len() + word.len() <= 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::Cli;
    use clap::CommandFactory;

    #[test]
    fn every_synonym_suggests_a_command_that_exists() {
        let root = Cli::command();
        for &(path, _) in SYNONYMS {
            let mut command = &root;
            for name in path.split(' ').take_while(|word| !word.starts_with('-')) {
                command = command.find_subcommand(name).expect(path);
            }
        }
    }
}
