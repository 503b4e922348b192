//! Keeps a start command from restoring its moment a second time.
//!
//! `--from-archive` may stay in a command for years. If all voters then lose their disks, they look
//! like those of the first restore, and would silently go back to the old moment. But a restored
//! quorum has a new cluster id, and continues the archive under that id. So an archive whose newest
//! run has another id than the moment shows that the moment may have been restored before.
//!
//! A copy of a quorum writes to an archive of its own instead. `--own-archive` names that one, and
//! the same rule applies to it. It also applies to a newer archive in the same place, which
//! `--archive-id` has passed over.

use crate::archive::Archive;
use crate::catalog::Catalog;
use crate::chains::Chain;
use crate::error::ArchiveError;
use crate::layout::chain_directories;
use crate::manifest::Manifest;
use crate::names::archive_id_of;
use crate::time::format_time;
use std::path::Path;

/// A check that can refuse a restore, given the archive and the number of the moment's chain.
pub type ChainCheck<'a> = &'a dyn Fn(&Catalog, u32) -> Result<(), ArchiveError>;

impl Catalog {
    /// Returns the readable runs of the chain with the number `chain` and of all later ones.
    pub fn runs_since(&self, chain: u32) -> impl DoubleEndedIterator<Item = &Manifest> {
        let is_included = move |other: &&Chain| other.number >= chain;
        let chains = self.chains.iter().filter(is_included);
        chains.flat_map(|chain| chain.runs.iter().chain(&chain.later_runs))
    }

    /// Checks that no cluster has replaced that of the chain with the number `moment_chain`, in
    /// this archive, a newer one in the same place, or `own_archive`. `replaceable` has the ids of
    /// the clusters that the operator gives up, separated by commas.
    ///
    /// # Errors
    /// Fails if a newest run is from another cluster, or if `own_archive` cannot be read.
    pub fn check_not_replaced(
        &self,
        moment_chain: u32,
        own_archive: Option<&Path>,
        replaceable: Option<&str>,
    ) -> Result<(), ArchiveError> {
        let Some(moment) = self.runs_since(moment_chain).next() else {
            return Ok(());
        };
        let own = own_archive.map(read_own_archive).transpose()?.flatten();
        let newest_chain = chain_directories(&self.root)?.pop();
        let newer = (newest_chain.as_deref().and_then(archive_id_of) > Some(moment.archive_id))
            .then(|| Self::read_from(self.root.clone(), None, false))
            .transpose()?;
        let mut given_up = Vec::from_iter(replaceable.into_iter().flat_map(|ids| ids.split(',')));
        for catalog in own.iter().chain(&newer).chain([self]) {
            let Some(newest) = catalog.runs_since(0).next_back() else {
                continue;
            };
            let id = &*newest.cluster_id;
            if id != moment.cluster_id && !given_up.contains(&id) {
                given_up.push(id);
                return Err(ArchiveError::Refused(format!(
                    "the quorum of that moment has already been replaced by cluster {id}, whose \
                     last run in {} ended at {}. Restore a moment of that archive from then on, or \
                     add --replace-cluster={} to give up the data of that cluster",
                    catalog.root.display(),
                    format_time(newest.ended_ms),
                    given_up.join(",")
                )));
            }
        }
        Ok(())
    }
}

/// Reads the archive at `location`, or returns `None` if no run has written to it yet.
fn read_own_archive(location: &Path) -> Result<Option<Catalog>, ArchiveError> {
    let read = || {
        let is_empty = chain_directories(&Archive::open(location)?)?.is_empty();
        (!is_empty)
            .then(|| Catalog::read(location, false))
            .transpose()
    };
    read().map_err(|error: ArchiveError| {
        ArchiveError::Refused(format!(
            "cannot tell whether the quorum's own archive has newer data: {error}. If that archive \
             is new or lost, name an empty directory or bucket prefix for it"
        ))
    })
}
