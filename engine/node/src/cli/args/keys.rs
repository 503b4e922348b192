//! The flags of the commands that write and read by key.

use super::quorum_address::Quorum;
use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Subcommand};
use quorate_client::{Bytes, Condition};
use quorate_raft::Offset;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum KeyCommand {
    /// Set the value of a key, and print the offset of its record
    #[command(after_help = "\
Exit code 4: a condition does not hold, and nothing was stored. 6: the result is not known.

Examples:
  quorate put color blue
  quorate put color green --if-offset 4
  quorate put logo < logo.png")]
    Put {
        /// The key
        key: OsString,
        /// Its value [default: all bytes of standard input]
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Only if the key has no value
        #[arg(long, conflicts_with = "if_offset")]
        if_absent: bool,
        #[command(flatten)]
        conditions: Conditions,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Print the value of a key
    #[command(after_help = "\
A file or a pipe gets exactly the bytes of the value. Exit code 5: the key is absent.

Examples:
  quorate get color
  quorate get color --json      with the offset for --if-offset")]
    Get {
        /// The key
        key: OsString,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Delete a key, and print the offset of its tombstone
    #[command(after_help = "\
An absent key is no error. Exit code 4: a condition does not hold. 6: the result is not known.

Example:
  quorate delete color --if-offset 5")]
    Delete {
        /// The key
        key: OsString,
        #[command(flatten)]
        conditions: Conditions,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Print the keys that begin with a prefix, with their offsets and values
    #[command(after_help = "\
The leader filters the log. With --json, \"end\" is the offset for `quorate watch --from`.

Example:
  quorate list workers/")]
    List {
        /// The start of the keys [default: all keys]
        prefix: Option<OsString>,
        #[command(flatten)]
        shared: KeyArgs,
    },
    /// Print each change of the keys that begin with a prefix
    #[command(after_help = "\
Exit code 7: the log does not have all changes from that offset on. List the keys again.

Example:
  quorate watch workers/ --from 4")]
    Watch {
        /// The start of the keys [default: all keys]
        prefix: Option<OsString>,
        /// The first offset [default: the end of the log]
        #[arg(long, value_name = "OFFSET", value_parser = offset)]
        from: Option<Offset>,
        #[command(flatten)]
        shared: KeyArgs,
    },
}

impl KeyCommand {
    pub(in crate::cli) fn shared(&self) -> &KeyArgs {
        match self {
            Self::Put { shared, .. }
            | Self::Get { shared, .. }
            | Self::Delete { shared, .. }
            | Self::List { shared, .. }
            | Self::Watch { shared, .. } => shared,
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
    /// Only if the newest record of the key is at this offset
    #[arg(long, value_name = "OFFSET", value_parser = offset)]
    if_offset: Option<Offset>,
    /// Only if the newest record of another key is at this offset. May be given several times
    #[arg(long, value_name = "OFFSET:KEY")]
    #[arg(value_parser = OsStringValueParser::new().try_map(other))]
    if_other: Vec<Condition>,
    /// Only if the log has no record at or after this offset
    #[arg(long, value_name = "OFFSET", value_parser = offset)]
    if_end: Option<Offset>,
}

impl Conditions {
    pub(in crate::cli) fn all(&self) -> impl Iterator<Item = Condition> {
        let single = [
            self.if_offset.map(Condition::Offset),
            self.if_end.map(Condition::End),
        ];
        single.into_iter().flatten().chain(self.if_other.clone())
    }
}

fn offset(text: &str) -> Result<Offset, &'static str> {
    let number = text.trim().parse().ok().filter(|number| *number >= 0);
    number
        .map(Offset)
        .ok_or("an offset is a whole number from 0 on")
}

fn other(argument: OsString) -> Result<Condition, &'static str> {
    let bytes = Bytes::from(argument.into_vec());
    let colon = bytes
        .iter()
        .position(|byte| *byte == b':')
        .ok_or("write it as OFFSET:KEY")?;
    let at = offset(&String::from_utf8_lossy(&bytes[..colon]))?;
    Ok(Condition::Other(bytes.slice(colon + 1..), at))
}
