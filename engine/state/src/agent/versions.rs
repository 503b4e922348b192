//! Tracks the state machine's active version, which is recorded in the log.
//!
//! An application can write snapshots in a range of versions, from `OLDEST_VERSION` to `VERSION`.
//! The leader raises the active version automatically only when no voter can write it any more.
//! Without `OLDEST_VERSION` the range is a single version, so this happens when the last voter is
//! upgraded.
//!
//! The version is part of the control record that names the state machine. An application refuses a
//! log whose version is above its own, so raising it needs no new log format.

use super::context::Context;
use crate::order::ApplierTaskKind;
use quorate_raft::Offset;
use quorate_wire::propose::NodeState;

#[derive(Default)]
pub(super) struct VersionTracker {
    /// The latest state machine version recorded in the log, and an offset at or after the end of
    /// that record. The record may be uncommitted.
    latest_version_in_log: (u16, Offset),
    /// The state machine version that the quorum has committed to use. It is 0 until the log that
    /// existed at startup has been queued for the state machine.
    pub active_version: u16,
    /// The state machine version in effect after the last batch queued for applying. It is unknown
    /// right after startup or a snapshot load.
    version_after_queued_batches: Option<u16>,
}

/// Returns the oldest snapshot version that a node can write.
pub(super) fn oldest_writable_version(node: &NodeState) -> u16 {
    match node.oldest_version {
        0 => node.version,
        oldest => oldest,
    }
}

impl VersionTracker {
    /// Notes that a control record which activates `version` is being queued for the state machine.
    pub(super) fn on_version_record_queued(&mut self, version: u16) {
        self.version_after_queued_batches = Some(version);
        if self.active_version > 0 {
            self.active_version = self.active_version.max(version);
        }
    }

    pub(super) fn on_snapshot_loaded(&mut self) {
        self.version_after_queued_batches = None;
    }

    /// Reads the latest state machine version from the log, and activates it once its record is
    /// both committed and queued for applying.
    ///
    /// `fed` is the offset up to which batches have been queued.
    pub(super) fn sync_with_log(&mut self, cx: &Context, fed: Offset, committed: Offset) {
        let Some(log) = cx.replica.derived_state() else {
            return;
        };
        let version = log
            .state_machine
            .as_ref()
            .map_or(0, |own| own.lowest_voter_version);
        let mut end = cx.raft().log_end_offset();
        if version == self.latest_version_in_log.0 {
            end = end.min(self.latest_version_in_log.1);
        }
        self.latest_version_in_log = (version, end);
        if fed.min(committed) >= end {
            self.active_version = self.active_version.max(version);
            // A state machine with its own storage can be ahead of the log, and so past a later
            // version record.
            self.version_after_queued_batches =
                (fed <= committed && version > 0).then_some(version);
        }
    }

    /// Returns the state machine version in effect after the last batch queued for applying, if
    /// known.
    pub(super) fn version_after_queued_batches(&self) -> Option<u16> {
        self.version_after_queued_batches
    }

    /// Asks the state machine's thread to take a snapshot. Returns `false` instead if the required
    /// snapshot format version is unknown or unsupported.
    pub(super) fn request_snapshot(&self, cx: &mut Context) -> bool {
        let Some(version) = self.snapshot_version(cx) else {
            return false;
        };
        cx.outbox.queue_applier_task(ApplierTaskKind::Save(version));
        true
    }

    /// Returns the format version in which to write a snapshot, or `None` if the right version is
    /// unknown or unsupported.
    ///
    /// Guessing is unsafe: too old a format could lose data, and older binaries cannot load too new
    /// a format.
    fn snapshot_version(&self, cx: &Context) -> Option<u16> {
        let spec = &cx.config.state_machine_spec;
        let Some(oldest) = spec.oldest_version else {
            return Some(spec.version);
        };
        let logged = cx.replica.state_machine_descriptor()?.lowest_voter_version;
        let saved = cx.replica.snapshot().and_then(|info| info.state);
        let is_safe = logged <= oldest || saved.is_some_and(|saved| saved.version >= logged);
        let version = self
            .version_after_queued_batches
            .or(is_safe.then_some(logged))?;
        (version >= oldest).then_some(version)
    }

    /// Checks that this node was not upgraded too early. Fails if this binary has dropped support
    /// for the quorum's active snapshot version while another voter still writes that version.
    ///
    /// Call this only after the node has caught up, because earlier parts of the log have older
    /// versions.
    pub(super) fn check_version_compatibility(
        &self,
        cx: &Context,
        voters: &[NodeState],
    ) -> Result<(), String> {
        assert!(
            cx.shared_progress.has_caught_up(),
            "versions are compared only after catching up"
        );
        let active = self.latest_version_in_log.0;
        let spec = &cx.config.state_machine_spec;
        let Some(oldest) = spec.oldest_version.filter(|oldest| *oldest > active) else {
            return Ok(());
        };
        match voters
            .iter()
            .find(|voter| oldest_writable_version(voter) <= active)
        {
            None => Ok(()),
            Some(voter) => Err(format!(
                "the quorum uses version {active} of {:?}, and voter {} still writes it. This \
                 binary has OLDEST_VERSION = {oldest}. Start the older binary, and call \
                 raise_version({oldest}) before this upgrade",
                spec.name, voter.node_id
            )),
        }
    }
}
