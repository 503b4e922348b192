//! The flags of `quorate archive` and `quorate copy-keys`.

use super::keys::parse_offset;
use super::quorum_address::{Bootstrap, BootstrapAddresses, Quorum, parse_addresses};
use clap::{Args, Subcommand};
use quorate_archive::{Moment, parse_duration, parse_time};
use quorate_raft::Offset;
use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum ArchiveCommand {
    /// Add the records since the last run to an archive, or create it
    Update(UpdateArgs),
    /// Check all files of an archive, and list the offsets and times that it can restore
    #[command(after_help = "\
The exit code is 1 if a file is damaged, missing or from another archive. It is 8 if the newest run
lacks the quorum's users and ACLs, and did not have --without-users.

Example:
  quorate archive verify /var/backups/quorate")]
    Verify {
        /// Directory of the archive, or s3://BUCKET/PREFIX
        dir: PathBuf,
        /// Check this earlier archive in the same place, instead of the newest one
        #[arg(long, value_name = "ID")]
        archive_id: Option<i64>,
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Remove the old chains of an archive that no run updates, such as a copy
    #[command(after_help = "\
The command removes what `quorate archive update --keep` would, and needs no quorum. It never
removes the newest chain.

Example:
  quorate archive prune /mnt/copy/quorate --keep 30d")]
    Prune {
        /// Directory of the archive, or s3://BUCKET/PREFIX
        dir: PathBuf,
        /// Keep the moments of this period before the newest run, such as 7d
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        keep: Duration,
        /// Confirm a period of less than an hour, and prune even if the newest chain is damaged
        #[arg(long)]
        yes: bool,
    },
    /// Write one moment of an archive as an ordinary backup file
    #[command(after_help = "\
Restore the file like any backup, for example with `quorate start --from FILE`. Without --time or
--before-offset, it has the newest state. Its users and ACLs are those of the newest run, so that a
login which was revoked after the moment stays revoked.

Examples:
  quorate archive restore /var/backups/quorate quorum.backup --time '2027-01-31 14:05'
  quorate archive restore /var/backups/quorate quorum.backup --before-offset 4711")]
    Restore {
        #[command(flatten)]
        moment: MomentArgs,
        /// Path of the backup file to write
        file: PathBuf,
        /// Restore the users and ACLs of that moment, including those that were removed since
        #[arg(long)]
        old_users: bool,
        /// Restore the last users and ACLs of this chain, if a later restore may have added access
        #[arg(long, value_name = "NUMBER", conflicts_with = "old_users")]
        users_of_chain: Option<u32>,
    },
    /// Serve one moment of an archive from a scratch quorum, until Ctrl-C
    #[command(after_help = "\
The quorum has one read-only voter on free loopback ports, and its data is deleted when it stops. If
the archived quorum is secured, the scratch quorum admits only the certificate in the settings file
that the command prints. Set TMPDIR to a disk with space for a backup. With --before-offset, the
quorum has all records before that offset, even if it lies within a batch.

Example:
  quorate archive open /var/backups/quorate --before-offset 4711")]
    Open {
        #[command(flatten)]
        moment: MomentArgs,
        /// Print one JSON line with the address
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, Args)]
#[command(after_help = "\
The first run writes a base, which has all that a backup has. Each later run adds one file with the
new records, so you can run the command every minute. It needs the permissions of `quorate snapshot
save`. --bootstrap-controller works only for quorate-etcd and embedded state machines.

The exit code is 8 if the archive is updated, but lacks the quorum's users and ACLs. It is 9 if the
archive is updated, but this run has left a gap or found damage.

A bucket needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or a role, and AWS_REGION. For another
store than Amazon's, set AWS_ENDPOINT_URL.

Examples:
  quorate archive update s3://backups/quorate --keep 7d --bootstrap-server 127.0.0.1:9092
  quorate archive update /var/backups/quorate --keep 7d --bootstrap-server 127.0.0.1:9092")]
pub(in crate::cli) struct UpdateArgs {
    /// Directory of the archive, or s3://BUCKET/PREFIX
    pub dir: PathBuf,
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Keep the moments of this last period, such as 7d, and prune older ones [default: keep all]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub keep: Option<Duration>,
    /// Start a new base, for example because `verify` has found a bad file
    #[arg(long)]
    pub new_base: bool,
    /// Continue the archive with this cluster, which has replaced the archived one
    #[arg(long, value_name = "CLUSTER_ID", allow_hyphen_values = true)]
    pub accept_cluster: Option<String>,
    /// Exit with 0 although the archive lacks the quorum's users and ACLs
    #[arg(long)]
    pub without_users: bool,
    /// Has no effect, because a gap always fails the run
    #[arg(long = "fail-on-gap", hide = true)]
    _fail_on_gap: bool,
    /// Finish the run after SIGTERM, so that a scheduler's deadline does not end a large base
    #[arg(long, env = "QUORATE_IGNORE_SIGTERM")]
    pub ignore_sigterm: bool,
    /// Write the state of the archive to this file, for Prometheus' textfile collector
    #[arg(long, value_name = "FILE")]
    pub metrics_file: Option<PathBuf>,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
}

/// One moment of an archive.
#[derive(Debug, Args)]
pub(in crate::cli) struct MomentArgs {
    /// Directory of the archive, or s3://BUCKET/PREFIX
    pub dir: PathBuf,
    /// Select the last run that had ended by this time, such as '2027-01-31 14:05' or '10m ago'
    #[arg(long, value_parser = parse_time, conflicts_with = "before_offset")]
    pub time: Option<i64>,
    /// Select the state before the batch that has this offset
    #[arg(long, value_name = "OFFSET", value_parser = parse_offset)]
    pub before_offset: Option<Offset>,
    /// Use only this chain, if a rollback has used the offset twice
    #[arg(long, value_name = "NUMBER")]
    pub chain: Option<u32>,
    /// Read this earlier archive in the same place, instead of the newest one
    #[arg(long, value_name = "ID")]
    pub archive_id: Option<i64>,
}

impl MomentArgs {
    pub(in crate::cli) fn moment(&self) -> Moment {
        match (self.time, self.before_offset) {
            (Some(time_ms), _) => Moment::Time(time_ms),
            (None, Some(offset)) => Moment::BeforeOffset(offset.0),
            (None, None) => Moment::Newest,
        }
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command prints each key that it has copied. Without --undo-puts, it copies only absent keys. It
leaves out the keys of locks and registrations, and keys with a TTL. The records get new offsets,
and none of their old headers.

Examples:
  quorate copy-keys jobs/ --from 127.0.0.1:40123 --bootstrap-server one.example:9092
  quorate copy-keys jobs/ --from 127.0.0.1:40123 --undo-puts 4711-4720")]
pub(in crate::cli) struct CopyKeysArgs {
    /// Prefix of the keys to copy
    pub prefix: OsString,
    /// Client addresses of the quorum to copy from, as `quorate archive open` prints them
    #[arg(long, value_name = "HOST:PORT,..", value_parser = parse_addresses)]
    pub from: BootstrapAddresses,
    /// File with the TLS and login settings for that quorum
    #[arg(long, value_name = "FILE")]
    pub from_config: Option<PathBuf>,
    /// Copy only the keys whose newest record has one of these offsets, and overwrite them
    #[arg(long, value_name = "OFFSET[-LAST]", value_parser = parse_offset_range)]
    pub undo_puts: Option<RangeInclusive<Offset>>,
    /// Print the keys without copying them
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub quorum: Quorum,
}

fn parse_offset_range(text: &str) -> Result<RangeInclusive<Offset>, &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (parse_offset(first), parse_offset(last)) {
        (Ok(first), Ok(last)) if first <= last => Ok(first..=last),
        _ => Err("write one offset, or the first and the last one, such as 4711-4720"),
    }
}
