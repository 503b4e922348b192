//! `quorate archive verify`, which reads all files and lists what they can restore.

use crate::cli::error::Failure;
use crate::cli::output::Output;
use quorate_archive::{Catalog, Chain, format_time};
use serde::Serialize;
use std::path::Path;

#[derive(Serialize)]
struct ArchiveSummary<'a> {
    chains: Vec<ChainSummary<'a>>,
    /// A message for each bad file.
    faults: Vec<String>,
    /// The directories of earlier archives in the same place.
    earlier_directories: &'a [String],
}

/// The part of a chain that can be restored.
#[derive(Serialize)]
struct ChainSummary<'a> {
    chain: u32,
    cluster_id: &'a str,
    /// Why the chain was started, unless it is the first.
    reason: Option<&'a str>,
    first_offset: i64,
    last_offset: i64,
    first_time: String,
    last_time: String,
    runs: usize,
    bytes: u64,
    #[serde(skip)]
    timeline: u32,
}

impl<'a> ChainSummary<'a> {
    fn of(chain: &'a Chain) -> Option<Self> {
        let (base, last) = chain.runs.first().zip(chain.runs.last())?;
        let sizes = chain
            .runs
            .iter()
            .map(|run| run.batch_bytes + run.metadata_bytes);
        Some(Self {
            chain: chain.number,
            cluster_id: &base.cluster_id,
            reason: base.reason.as_deref(),
            first_offset: base.start_offset,
            last_offset: last.end_offset,
            first_time: format_time(base.ended_ms),
            last_time: format_time(last.ended_ms),
            runs: chain.runs.len(),
            bytes: sizes.sum(),
            timeline: base.timeline,
        })
    }

    fn lines(&self, previous: Option<&Self>) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(previous) = previous.filter(|old| old.timeline != self.timeline) {
            lines.push(format!(
                "gap: no state of the previous log after offset {}",
                previous.last_offset
            ));
        } else if let Some(previous) = previous.filter(|old| old.last_offset < self.first_offset) {
            lines.push(format!(
                "gap: no state between the offsets {} and {}",
                previous.last_offset, self.first_offset
            ));
        }
        lines.push(format!(
            "chain {}: offsets {} to {}, times {} to {}, {} runs, {} bytes, cluster {}",
            self.chain,
            self.first_offset,
            self.last_offset,
            self.first_time,
            self.last_time,
            self.runs,
            self.bytes,
            self.cluster_id
        ));
        lines.extend(
            self.reason
                .map(|reason| format!("  it was started because {reason}")),
        );
        lines
    }
}

pub(super) fn run(dir: &Path, archive_id: Option<i64>, as_json: bool) -> Result<(), Failure> {
    let catalog = Catalog::read_by_id(dir, archive_id, true)?;
    let faults = catalog.bad_files();
    let summary = ArchiveSummary {
        chains: catalog.chains.iter().filter_map(ChainSummary::of).collect(),
        faults: faults.map(ToString::to_string).collect(),
        earlier_directories: &catalog.earlier_directories,
    };
    let mut out = Output::new();
    if as_json {
        out.write_json(&summary)?;
    } else {
        let mut previous = None;
        for chain in &summary.chains {
            for line in chain.lines(previous.replace(chain)) {
                out.write_line(line)?;
            }
        }
        if let Some(warning) = catalog.earlier_archives_warning() {
            out.write_line(warning)?;
        }
        for fault in &summary.faults {
            out.write_line(format!("bad file: {fault}"))?;
        }
    }
    out.flush()?;
    match summary.faults.first() {
        None if (catalog.runs_since(0).next_back()).is_some_and(|run| run.upkeep.lacks_users) => {
            Err(Failure::LacksUsers(
                "the files are intact, but the newest run lacks the users and ACLs. `quorate \
                 archive update` says why"
                    .to_owned(),
            ))
        }
        None => Ok(()),
        Some(first) => Err(Failure::Refused(format!(
            "{first}. Get each bad file from another copy of the archive. If that is impossible \
             in the newest chain, run `quorate archive update --new-base`"
        ))),
    }
}
