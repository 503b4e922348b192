//! What a member of the quorum asks of its driver: the raft loop, the simulator or the fuzzer.

pub(crate) mod batch_check;
pub(crate) mod batch_keys;
pub(crate) mod forward;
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

/// One thing that the driver must do, in the order given.
#[derive(Debug)]
#[doc(hidden)]
#[repr(u8)] // a plain tag is quicker to test
pub enum Work {
    /// Send a request to a peer. One that is still in flight to it is obsolete.
    Send(Peer, RequestId, Request),
    /// Respond to a peer's request, with these batches behind the response to a Fetch.
    Respond(RequestToken, Response, Vec<Bytes>),
    /// Respond to a client's request.
    Answer(Answer),
    /// Pass a command to the log writer.
    Log(LogCommand),
    /// Write the quorum-state file, then call `Member::on_election_persisted`.
    PersistElection(ElectionSeq, ElectionState),
    /// Store this version of the holders of voter ids, for the member with this data directory.
    /// Then call `Member::on_holders_stored`.
    StoreHolders(u64, DirectoryId, Vec<Holder>),
    /// Read from the log, then call `Replica::on_read`.
    Read(ReadId, ReadPlan),
    /// Read from a snapshot, then call `Replica::on_read`.
    ReadSnapshot(ReadId, SnapshotRead),
    /// Carry out work on snapshots, one after the other, then call `Replica::on_snapshot_done`.
    Snapshot(SnapshotTask),
    /// Repair a segment with the records of the voters at these endpoints, then call
    /// `Replica::on_repaired`.
    Repair(SegmentRepair, Vec<Endpoint>),
    /// Check batches, hash their keys or filter them, then call `Member::on_checked`.
    Check(BatchCheck),
    /// Pass a request on to the leader, then call `Member::on_forwarded`.
    Forward(Forward),
    /// Report that the high watermark rose to here.
    Committed(Offset),
    /// Report the replica's new role, its epoch, the leader if known, and the reason.
    Became(Role, Epoch, Option<NodeId>, &'static str),
    /// Report a message that conflicts with what this member knows to be true, and its sender.
    Conflict(&'static str, Option<NodeId>),
    /// Report that the log cannot be read where it should be sound.
    ReadFault(ReadError),
}

/// What a replica emits. The member passes the work on, and takes the rest itself.
#[derive(Debug)]
#[doc(hidden)]
pub enum Emitted {
    Work(Work),
    /// A read for a consumer is done: whole committed batches, or the consumer's error.
    ConsumerRead(ReadId, Result<Bytes, ErrorCode>),
    /// The graceful shutdown is over.
    ShutdownComplete,
}
