//! The flags of the commands that write and read by key.

use super::quorum_address::{Quorum, ReplicaReads};
use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Subcommand};
use quorate_archive::parse_duration;
use quorate_client::{Bytes, Condition};
use quorate_format::TTL_RANGE_MS;
use quorate_raft::Offset;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum KeyCommand {
    /// Set the value of a key, and print the offset of its record
    #[command(after_help = "\
The exit code is 4 if a condition failed, in which case nothing was stored. It is 6 if the outcome
is unknown, in which case you should read the key before you retry.

With --ttl, the leader deletes the key after that time, and never earlier. A later put replaces the
TTL, or removes it if it has none. An older quorum first needs `quorate quorum policy --set
expiry=on`.

Examples:
  quorate put color blue
  quorate put color green --if-offset 4
  quorate put maintenance node-2 --ttl 30m
  quorate put logo < logo.png")]
    Put {
        /// Name of the key
        key: OsString,
        /// Value to store [default: all bytes of standard input]
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Write only if the key does not exist
        #[arg(long, conflicts_with = "if_offset")]
        if_absent: bool,
        /// Delete the key after this time, between 100ms and 30d [default: never]
        #[arg(long, value_name = "DURATION", value_parser = parse_ttl, allow_hyphen_values = true)]
        ttl: Option<Duration>,
        #[command(flatten)]
        conditions: Conditions,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Print the value of a key
    #[command(after_help = "\
If the output is a file or a pipe, the value is written without a trailing newline. The exit code is
5 if the key does not exist.

Examples:
  quorate get color
  quorate get color --json      with the offset for --if-offset")]
    Get {
        /// Name of the key
        key: OsString,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Delete a key, and print the offset of its tombstone
    #[command(after_help = "\
Deleting a key that does not exist succeeds. The exit code is 4 if a condition failed, and 6 if the
outcome is unknown.

With --prefix, the command lists the keys, deletes them, and prints their number. Up to 100,000 keys
with up to 4 MiB of names are deleted atomically. A key that is created meanwhile remains.

Examples:
  quorate delete color --if-offset 5
  quorate delete --prefix jobs/2026/")]
    Delete {
        /// Name of the key
        key: OsString,
        /// Delete all keys that begin with KEY
        #[arg(long, conflicts_with_all = ["if_offset", "if_other", "if_end"])]
        prefix: bool,
        #[command(flatten)]
        conditions: Conditions,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Print the keys that begin with a prefix, with their offsets and values
    #[command(after_help = "\
The server scans the log and returns only the matching keys. To follow later changes, use --json and
pass its `end` field to `quorate watch --from`.

Examples:
  quorate list workers/
  quorate list jobs/ --keys-only --limit 100 --after jobs/0815")]
    List {
        /// Key prefix to match [default: all keys]
        prefix: Option<OsString>,
        /// Print only the first COUNT keys
        #[arg(long, value_name = "COUNT")]
        limit: Option<NonZeroUsize>,
        /// Print only the keys that sort after this one
        #[arg(long, value_name = "KEY")]
        after: Option<OsString>,
        /// Leave out the values
        #[arg(long)]
        keys_only: bool,
        #[command(flatten)]
        source: ReplicaReads,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Print each change of the keys that begin with a prefix
    #[command(after_help = "\
The exit code is 7 if the log does not contain all changes since the requested offset. In that case,
run `quorate list` again, and watch from the end offset of that list.

Examples:
  quorate watch workers/ --from 4
  quorate watch workers/ --replicas=eu-west-1a")]
    Watch {
        /// Key prefix to match [default: all keys]
        prefix: Option<OsString>,
        /// Offset from which to print changes [default: the end of the log]
        #[arg(long, value_name = "OFFSET", value_parser = parse_offset)]
        from: Option<Offset>,
        /// Skip the values that compaction has removed, even parts of an atomic write
        #[arg(long)]
        allow_skips: bool,
        /// Exit with code 7 instead of skipping values, which is the default
        #[arg(long, hide = true, conflicts_with = "allow_skips")]
        fail_on_skip: bool,
        #[command(flatten)]
        source: ReplicaReads,
        #[command(flatten)]
        shared: KeyArgs,
    },
}

impl KeyCommand {
    pub(in crate::cli) fn common_args(&self) -> &KeyArgs {
        match self {
            Self::Put { shared, .. }
            | Self::Get { shared, .. }
            | Self::Delete { shared, .. }
            | Self::List { shared, .. }
            | Self::Watch { shared, .. } => shared,
        }
    }

    /// Returns the value of `--replicas`, if the command has that flag and it is given.
    pub(in crate::cli) fn replica_rack(&self) -> Option<&str> {
        match self {
            Self::List { source, .. } | Self::Watch { source, .. } => source.replicas.as_deref(),
            Self::Put { .. } | Self::Get { .. } | Self::Delete { .. } => None,
        }
    }
}

#[derive(Debug, Args)]
pub(in crate::cli) struct KeyArgs {
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub quorum: Quorum,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Conditions {
    /// Write only if the key was last changed at this offset
    #[arg(long, value_name = "OFFSET", value_parser = parse_offset)]
    if_offset: Option<Offset>,
    /// Write only if another key was last changed at this offset. May be given several times
    #[arg(long, value_name = "OFFSET:KEY")]
    #[arg(value_parser = OsStringValueParser::new().try_map(parse_other_key_condition))]
    if_other: Vec<Condition>,
    /// Write only if the log has no record at or after this offset
    #[arg(long, value_name = "OFFSET", value_parser = parse_offset)]
    if_end: Option<Offset>,
}

impl Conditions {
    pub(in crate::cli) fn to_conditions(&self) -> impl Iterator<Item = Condition> {
        let single = [
            self.if_offset.map(Condition::Offset),
            self.if_end.map(Condition::End),
        ];
        single.into_iter().flatten().chain(self.if_other.clone())
    }
}

pub(super) fn parse_offset(text: &str) -> Result<Offset, &'static str> {
    let number = text.trim().parse().ok().filter(|number| *number >= 0);
    number
        .map(Offset)
        .ok_or("an offset is a whole number, 0 or greater")
}

fn parse_ttl(text: &str) -> Result<Duration, &'static str> {
    let is_in_range =
        |ttl: &Duration| (ttl.as_millis().try_into()).is_ok_and(|ms| TTL_RANGE_MS.contains(&ms));
    (parse_duration(text).ok().filter(is_in_range))
        .ok_or("write a time between 100ms and 30d with its unit, such as 10s, 5m or 2h")
}

fn parse_other_key_condition(argument: OsString) -> Result<Condition, &'static str> {
    let bytes = Bytes::from(argument.into_vec());
    let colon = bytes
        .iter()
        .position(|byte| *byte == b':')
        .ok_or("write it as OFFSET:KEY")?;
    let at = parse_offset(&String::from_utf8_lossy(&bytes[..colon]))?;
    Ok(Condition::Other(bytes.slice(colon + 1..), at))
}
