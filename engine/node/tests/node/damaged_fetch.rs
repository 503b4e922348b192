//! Tests of corrupt batches in a Fetch response. The follower appends only the intact batches
//! before them, and reports the peer.

use bytes::Bytes;
use quorate_format::{BatchBuilder, NewRecord, crc32c, stamp};
use quorate_raft::{
    BeginQuorumEpochRequest, Config, DirectoryId, ElectionState, Endpoint, Epoch, ErrorCode,
    FetchResponse, Instant, LeaderInfo, LogState, Offset, Outputs, Raft, ReplicaKey, Request,
    RequestId, RequestToken, Response, Voter, VoterSet,
};
use quorate_replica::Now;
use quorate_replica::replica::{Effect, Replica};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{LogConfig, open_log};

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
    let election = ElectionState::default();
    let state = LogState::default();
    let raft = Raft::new(config, election, state, NOW.instant, &mut outputs);
    let mut replica = Replica::new(raft, outputs, log.index, log.producers, 1 << 20, NOW);
    let begin = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: None,
        leader_id: 1,
        epoch: EPOCH,
        endpoint: None,
        holders: Vec::new(),
    });
    replica.on_request(NOW, RequestToken(1), &begin);
    let mut fetch = None;
    let mut effects = Vec::new();
    while fetch.is_none() {
        replica.finish_turn(NOW);
        replica.take_effects(&mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::PersistElection { seq, .. } => replica.on_election_persisted(NOW, seq),
                Effect::Send {
                    id,
                    request: Request::Fetch(_),
                    ..
                } => fetch = Some(id),
                _ => {}
            }
        }
    }
    (replica, fetch.expect("a Fetch"))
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
    replica.on_response(NOW, 1, id, &response, &Bytes::from(batches.concat()));
    let mut effects = Vec::new();
    replica.take_effects(&mut effects);
    let count = |is: fn(&Effect) -> bool| effects.iter().filter(|effect| is(effect)).count();
    let blamed = |effect: &Effect| match effect {
        Effect::Conflict { what, from } => what.contains("damaged") && *from == Some(1),
        _ => false,
    };
    (
        count(|effect| matches!(effect, Effect::Append(_))),
        count(blamed),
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
