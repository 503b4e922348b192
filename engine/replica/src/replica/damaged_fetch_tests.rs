//! Tests of corrupt batches in a Fetch response. The follower appends only the intact batches
//! before them, and reports the peer.

use super::{Replica, ReplicaOptions, StoredLog};
use crate::{Emitted, Now, Work};
use quorate_format::{BatchBuilder, NewRecord, crc32c, stamp};
use quorate_raft::{
    BeginQuorumEpochRequest, Config, DirectoryId, Endpoint, Epoch, ErrorCode, FetchResponse,
    Instant, Introduction, LeaderInfo, Offset, Outputs, Raft, ReplicaKey, Request, RequestId,
    RequestToken, Response, StartOptions, StoredHistory, StoredState, Voter, VoterSet,
};

use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{LogCommand, LogConfig, open_log};

const NOW: Now = Now {
    instant: Instant(1_000_000_000),
    wall_ms: 1_700_000_000_000,
};
const EPOCH: Epoch = Epoch(1);

/// Creates voter 2 as a follower of voter 1. Also returns the id of its pending Fetch request.
fn follower() -> (Replica, RequestId) {
    let endpoint = |port| Endpoint {
        host: "node".into(),
        port,
    };
    let voter = |id: i32| Voter {
        key: ReplicaKey::of(id),
        endpoint: endpoint(9000 + id as u16),
    };
    let own = ReplicaKey {
        id: 2,
        directory_id: DirectoryId([2; 16]),
    };
    let voters = VoterSet::new((1..=3).map(voter).collect());
    let config = Config::with_defaults(own, voters, endpoint(9002));
    let log = LogConfig::new("/log-0".into(), [7; 16]);
    let log = open_log(SimDisk::new(), log, Epoch(0)).expect("an empty log");
    let mut outputs = Outputs::new();
    let options = StartOptions::new(Introduction::new(&config, 1), 1);
    // A replica that has stored the epoch in which it joined accepts records at once.
    let history = StoredHistory {
        joined_epoch: EPOCH,
        ..StoredHistory::default()
    };
    let stored = StoredState {
        history,
        ..StoredState::default()
    };
    let raft = Raft::open(config, stored, options, |_| true, NOW.instant, &mut outputs);
    let log = StoredLog::plain(log.index, log.producers);
    let mut replica = Replica::start(raft, outputs, log, ReplicaOptions::default(), NOW);
    let begin = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: None,
        leader_id: 1,
        epoch: EPOCH,
        endpoint: None,
        holders: Vec::new(),
    });
    let stamp = Some(replica.raft().sender_metadata());
    replica.on_stamped_request(NOW, RequestToken(1), None, stamp, &begin);
    loop {
        replica.finish_turn(NOW);
        for work in take_work(&mut replica) {
            match work {
                Work::PersistElection(seq, _) => replica.on_election_persisted(NOW, seq),
                Work::Send(_, id, Request::Fetch(_)) => return (replica, id),
                _ => {}
            }
        }
    }
}

fn take_work(replica: &mut Replica) -> Vec<Work> {
    let outputs = std::iter::from_fn(|| replica.next_single_output());
    let work = outputs.filter_map(|output| match output {
        Emitted::Work(work) => Some(work),
        _ => None,
    });
    work.collect()
}

fn batch(offset: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord::value(1, b"a value"));
    let mut batch = builder.build();
    stamp(&mut batch, Offset(offset), EPOCH);
    batch
}

/// Builds a batch with `bytes` written at position `at`, and with a valid checksum.
fn forged_batch(offset: i64, at: usize, bytes: &[u8]) -> Vec<u8> {
    let mut batch = batch(offset);
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    let crc = crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch
}

/// Delivers `batches` to a follower, and returns the numbers of appends and of corruption reports.
fn deliver_batches(batches: &[Vec<u8>]) -> (usize, usize) {
    let (mut replica, id) = follower();
    let response = Response::Fetch(FetchResponse {
        error: ErrorCode::NONE,
        leader: LeaderInfo {
            epoch: EPOCH,
            leader_id: Some(1),
            endpoint: None,
        },
        high_watermark: None,
        log_start_offset: Offset(0),
        diverging: None,
        records_from: None,
        cleanup: None,
        lag: None,
        next_offset: None,
        snapshot: None,
    });
    let (stamp, records) = (replica.raft().sender_metadata(), batches.concat().into());
    replica.on_stamped_response(NOW, (1, id), Some(stamp), &response, &records);
    let work = take_work(&mut replica);
    let is_append = |work: &&Work| matches!(work, Work::Log(LogCommand::Append(_)));
    let is_report =
        |work: &&Work| matches!(work, Work::Conflict(what, Some(1)) if what.contains("damaged"));
    (
        work.iter().filter(is_append).count(),
        work.iter().filter(is_report).count(),
    )
}

#[test]
fn intact_batches_are_appended_without_a_corruption_report() {
    assert_eq!(deliver_batches(&[batch(0), batch(1), batch(2)]), (3, 0));
    // A truncated last batch is normal in a Fetch response, and is ignored.
    assert_eq!(
        deliver_batches(&[batch(0), batch(1)[..70].to_vec()]),
        (1, 0)
    );
}

#[test]
fn corruption_after_the_first_fetched_batch_is_reported_and_not_appended() {
    let mut flipped = batch(1);
    flipped[65] ^= 1;
    for damaged in [
        flipped,
        forged_batch(1, 57, &(-1_i32).to_be_bytes()),
        forged_batch(1, 22, &[7]),
    ] {
        assert_eq!(
            deliver_batches(&[batch(0), damaged.clone(), batch(2)]),
            (1, 1)
        );
        assert_eq!(deliver_batches(&[damaged]), (0, 1));
    }
}
