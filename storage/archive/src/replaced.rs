//! Keeps a start command from restoring its moment a second time.
//!
//! `--from-archive` may stay in a command for years. If all voters then lose their disks, they look
//! like those of the first restore, and would silently go back to the old moment. But a restored
//! quorum has a new cluster id, and continues the archive under that id. So an archive whose newest
//! run has another id than the moment shows that the moment may have been restored before.

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::time::format_time;

/// A check that can refuse a restore, given the archive and the number of the moment's chain.
pub type ChainCheck<'a> = &'a dyn Fn(&Catalog, u32) -> Result<(), ArchiveError>;

impl Catalog {
    /// Checks that no other cluster than `replaceable_cluster` has replaced the cluster of the
    /// chain with the number `moment_chain`.
    ///
    /// # Errors
    /// Fails if the newest run is from such a cluster.
    pub fn check_not_replaced(
        &self,
        moment_chain: u32,
        replaceable_cluster: Option<&str>,
    ) -> Result<(), ArchiveError> {
        let mut runs = (self.chains.iter())
            .filter(|chain| chain.number >= moment_chain)
            .flat_map(|chain| chain.runs.iter().chain(&chain.later_runs));
        let Some((moment, newest)) = runs.next().zip(runs.next_back()) else {
            return Ok(());
        };
        let id = &*newest.cluster_id;
        if id == moment.cluster_id || Some(id) == replaceable_cluster {
            return Ok(());
        }
        Err(ArchiveError::Refused(format!(
            "the quorum of that moment has already been replaced by cluster {id}, whose last run \
             ended at {}. Choose a moment from then on, or add --replace-cluster={id} to give up \
             the data of that cluster",
            format_time(newest.ended_ms)
        )))
    }
}
