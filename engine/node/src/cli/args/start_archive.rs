//! The flags of `quorate start --from-archive`.

use super::archive::MomentArgs;
use super::keys::parse_offset;
use clap::{ArgGroup, Args};
use quorate_archive::parse_time;
use quorate_raft::Offset;
use std::path::{Path, PathBuf};

const NO_MOMENT: &str = "--from-archive needs --time or --before-offset, so that all voters \
    restore the same moment. For the newest state, give the current time";

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Restore from an archive")]
#[command(group = ArgGroup::new("moment").requires("from_archive"))]
pub(in crate::cli) struct StartArchiveArgs {
    /// Like --from, but restore one moment of this directory or s3://BUCKET/PREFIX. The node reads
    /// the archive only if the restore is due
    #[arg(long, value_name = "ARCHIVE")]
    #[arg(conflicts_with_all = ["from", "join"])]
    pub from_archive: Option<PathBuf>,
    /// Select the last run that had ended by this time. All voters need the same fixed time, such
    /// as 2027-01-31T14:05:00Z
    #[arg(long, group = "moment")]
    time: Option<String>,
    /// Select the state before the batch that has this offset
    #[arg(long, value_name = "OFFSET", value_parser = parse_offset, group = "moment")]
    before_offset: Option<Offset>,
    /// Use the archive with this id, if there are several
    #[arg(long, value_name = "ID", requires = "from_archive")]
    archive_id: Option<i64>,
    /// Use only this chain, if a rollback has used the offset twice
    #[arg(long, value_name = "NUMBER", requires = "from_archive")]
    chain: Option<u32>,
    /// Restore the users and ACLs of that moment, including those that were removed since
    #[arg(long, requires = "from_archive")]
    pub old_users: bool,
    /// Restore the last users and ACLs of this chain, if a later restore may have added access
    #[arg(long, value_name = "NUMBER", requires = "from_archive")]
    #[arg(conflicts_with = "old_users")]
    pub users_of_chain: Option<u32>,
    /// The archive to which this quorum's runs write, if that is not --from-archive. The restore is
    /// refused if it has the data of an earlier restore
    #[arg(long, value_name = "ARCHIVE", env = "QUORATE_OWN_ARCHIVE")]
    pub own_archive: Option<PathBuf>,
    /// Restore the moment although this cluster has replaced its quorum and continued the archive
    #[arg(long, value_name = "CLUSTER_ID,..", requires = "from_archive")]
    #[arg(allow_hyphen_values = true)]
    pub replace_cluster: Option<String>,
}

impl StartArchiveArgs {
    /// Returns the selected moment of `archive`. The time is parsed only now, so that a clock which
    /// is behind it cannot stop a node that has data.
    pub(in crate::cli) fn moment_args(&self, archive: &Path) -> Result<MomentArgs, String> {
        if self.time.is_none() && self.before_offset.is_none() {
            return Err(NO_MOMENT.to_owned());
        }
        let time = self.time.as_deref().map(parse_time).transpose();
        Ok(MomentArgs {
            dir: quorate_properties::with_home(archive),
            time: time.map_err(|fault| format!("--time is wrong: {fault}"))?,
            before_offset: self.before_offset,
            archive_id: self.archive_id,
            chain: self.chain,
        })
    }
}
