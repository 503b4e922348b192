//! The I/O and background jobs that a member asks its driver (raft loop, simulator or fuzzer) to
//! execute.

pub(crate) mod batch_check;
pub(crate) mod confined;
pub(crate) mod forward;
pub(crate) mod key_index_file;
pub(crate) mod page_keys;
pub(crate) mod prefix_filter;
pub(crate) mod read_id;
pub(crate) mod response;
pub(crate) mod snapshot_tasks;

use batch_check::BatchCheck;
use bytes::Bytes;
use forward::Forward;
use quorate_raft::{
    DirectoryId, ElectionSeq, ElectionState, Endpoint, Epoch, ErrorCode, Holder, NodeId, Offset,
    Peer, Request, RequestId, RequestToken, Response, Role,
};
use quorate_storage::{LogCommand, ReadError, ReadPlan, SegmentRepair, SnapshotRead};
use read_id::ReadId;
use response::Answer;
use snapshot_tasks::SnapshotTask;

/// An action for the driver to execute. Actions must be started in the order they are emitted.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum Work {
    /// Send a request to a peer, superseding any request still in flight to that peer.
    Send(Peer, RequestId, Request),
    /// Respond to a peer's request, attaching the given record or snapshot data.
    Respond(RequestToken, Response, Vec<Bytes>),
    /// Respond to a client's request.
    Answer(Answer),
    /// Pass a command to the log writer.
    Log(LogCommand),
    /// Write the quorum-state file, then call `Member::on_election_persisted`.
    PersistElection(ElectionSeq, ElectionState),
    /// Store this version of the voter identity table, tagged with the local directory id. Then
    /// call `Member::on_holders_stored`.
    StoreHolders(u64, DirectoryId, Vec<Holder>),
    /// Read from the log, then call `Replica::on_read`.
    Read(ReadId, ReadPlan),
    /// Read from a snapshot, then call `Replica::on_read`.
    ReadSnapshot(ReadId, SnapshotRead),
    /// Run a snapshot task after all earlier ones, then call `Replica::on_snapshot_done`.
    Snapshot(SnapshotTask),
    /// Repair a segment with the records of the voters at these endpoints, then call
    /// `Replica::on_repaired`.
    Repair(SegmentRepair, Vec<Endpoint>),
    /// Check batches, hash their keys or filter them, then call `Member::on_checked`.
    Check(BatchCheck),
    /// Forward a request to the leader, then call `Member::on_forwarded`.
    Forward(Forward),
    /// Report that the high watermark has advanced to this offset.
    Committed(Offset),
    /// Report the replica's new role, its epoch, the leader if known, and the reason.
    Became(Role, Epoch, Option<NodeId>, &'static str),
    /// Report a peer message that contradicts this member's state, with its sender if known.
    Conflict(&'static str, Option<NodeId>),
    /// Report an unexpected failure to read the log or a snapshot.
    ReadFault(ReadError),
}

/// An output of the replica. The member passes work on to the driver and handles the rest itself.
#[derive(Debug)]
pub enum Emitted {
    /// An action for the driver.
    Work(Work),
    /// This many batches have been appended. The driver must take each of them from
    /// `Member::take_appended_batch`, and pass it to the log writer.
    Appended(usize),
    /// A consumer's disk read has completed, with whole batches or an error code.
    ConsumerRead(ReadId, Result<Bytes, ErrorCode>),
    /// The Raft core has finished its graceful shutdown.
    ShutdownComplete,
}
