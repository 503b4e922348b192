//! The active version of the state machine: the one that the log names.
//!
//! Each program saves its state in a range of versions. The leader raises the active version by
//! itself only when no voter can write it any more. A state without `OLDEST_VERSION` has a range of
//! one, so that happens when the last voter is upgraded.

use super::context::Context;
use crate::order::Step;
use quorate_raft::Offset;
use quorate_wire::propose::NodeState;

#[derive(Default)]
pub(super) struct Versions {
    /// The version in the log, committed or not, and an end before which its record stands.
    logged: (u16, Offset),
    /// The committed version. It is 0 until the state has passed the log of the node's start.
    pub active: u16,
    /// The version at the end of the applier's orders. A start and a snapshot do not tell it.
    at_feed: Option<u16>,
}

/// The oldest version that a node can write.
pub(super) fn oldest_of(node: &NodeState) -> u16 {
    match node.oldest_version {
        0 => node.version,
        oldest => oldest,
    }
}

impl Versions {
    /// The applier gets a record that names `version`.
    pub(super) fn on_fed(&mut self, version: u16) {
        self.at_feed = Some(version);
        if self.active > 0 {
            self.active = self.active.max(version);
        }
    }

    pub(super) fn on_loaded(&mut self) {
        self.at_feed = None;
    }

    /// Follows the log. The applier has orders up to `fed`, and the log is committed up to
    /// `committed`.
    pub(super) fn follow(&mut self, cx: &Context, fed: Offset, committed: Offset) {
        let Some(log) = cx.replica.derived_state() else {
            return;
        };
        let version = log.machine.as_ref().map_or(0, |own| own.lowest_version);
        let mut end = cx.raft().log_end_offset();
        if version == self.logged.0 {
            end = end.min(self.logged.1);
        }
        self.logged = (version, end);
        if fed.min(committed) >= end {
            self.active = self.active.max(version);
            // A state with its own files can be ahead of the log, and so of a later record.
            self.at_feed = (fed <= committed && version > 0).then_some(version);
        }
    }

    /// The active version, if no record that the applier has can have raised it further.
    pub(super) fn exact(&self) -> Option<u16> {
        self.at_feed
    }

    /// Has the state save itself after the orders so far. Returns whether it can.
    pub(super) fn order_save(&self, cx: &mut Context) -> bool {
        let Some(version) = self.to_save(cx) else {
            return false;
        };
        cx.out.order(Step::Save(version));
        true
    }

    /// The version in which the state must be saved now. An older one could lose data, and a newer
    /// one would stop older programs. `None`: it is unknown, or this program cannot write it.
    fn to_save(&self, cx: &Context) -> Option<u16> {
        let spec = &cx.setup.spec;
        let Some(oldest) = spec.oldest_version else {
            return Some(spec.version);
        };
        let logged = cx.replica.logged_machine()?.lowest_version;
        let saved = cx.replica.snapshot().and_then(|info| info.state);
        let is_safe = logged <= oldest || saved.is_some_and(|saved| saved.version >= logged);
        let version = self.at_feed.or(is_safe.then_some(logged))?;
        (version >= oldest).then_some(version)
    }

    /// Stops a node that has skipped a version which other voters still write. Call it only when
    /// the node has caught up, because an older part of the log names older versions.
    pub(super) fn check(&self, cx: &Context, voters: &[NodeState]) -> Result<(), String> {
        let (active, spec) = (self.logged.0, &cx.setup.spec);
        let Some(oldest) = spec.oldest_version.filter(|oldest| *oldest > active) else {
            return Ok(());
        };
        match voters.iter().find(|voter| oldest_of(voter) <= active) {
            None => Ok(()),
            Some(voter) => Err(format!(
                "the quorum uses version {active} of {:?}, and voter {} still writes it. This \
                 program has OLDEST_VERSION = {oldest}. Start the older program, and call \
                 raise_version({oldest}) before this upgrade",
                spec.name, voter.node_id
            )),
        }
    }
}
