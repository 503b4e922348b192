//! Tests of memory limits and fairness, with clients that never read their responses and with a
//! large store.

use crate::common::frames::{DATA, END_STREAM, Frames, HEADERS, WINDOW_UPDATE, data, frame};
use crate::common::members::Members;
use crate::common::script::{Session, message};
use crate::common::{block_on, pause};
use prost::Message as _;
use quorate_etcd::api::messages::*;
use quorate_etcd::api::schema::Message;
use quorate_etcd::transfer::client::Stream;
use quorate_testbed::{FailureDetection, WAIT_TIMEOUT};
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

fn peak_mib(members: &Members) -> usize {
    let pid = members.cluster.process(0).unwrap();
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    status
        .split_once("VmHWM:")
        .unwrap()
        .1
        .split_whitespace()
        .next()
        .unwrap()
        .parse::<usize>()
        .unwrap()
        >> 10
}

fn open(session: &Session, count: usize, method: &str, request: &impl Message) -> Vec<Stream> {
    let mut streams: Vec<_> = (0..count)
        .map(|_| block_on(session.client.open(method)).unwrap())
        .collect();
    streams
        .iter_mut()
        .for_each(|stream| stream.send(request, true));
    streams
}

#[test]
fn unread_ranges_and_watches_take_bounded_memory_and_stop_no_other_client() {
    let members = Members::new(1, "").started();
    let honest = members.session(0);
    let all = message::<RangeRequest>("{key: a, end: z}");
    honest.fill(30, 1 << 20);
    let before = peak_mib(&members);
    let watch = message::<WatchRequest>("{create_request: {key: a, end: z, start_revision: 1}}");
    // The responses to these clients total 70 GiB.
    let greedy = [0; 12].map(|member| members.session(member));
    let _unread = greedy.map(|one| {
        (
            open(&one, 100, "KV/Range", &all),
            open(&one, 100, "Watch/Watch", &watch),
        )
    });
    for method in ["Range", "Watch"] {
        let started = format!("grpc_server_started_total{{grpc_method=\"{method}\"");
        members.wait_for_count(0, &started, 1200);
    }
    honest.fill(10, 1 << 20);
    assert_eq!(
        honest.download::<RangeResponse>("KV/Range", &all).unwrap()[0]
            .kvs
            .len(),
        30
    );
    assert!(
        peak_mib(&members) < before + 600,
        "from {before} to {} MiB",
        peak_mib(&members)
    );
}

fn hits(members: &Members, limit: &str) -> u64 {
    let metrics = members.curl(0, "/metrics", "");
    let name = format!("quorate_etcd_limit_hits_total{{limit=\"{limit}\"}} ");
    let (_, rest) = metrics.split_once(&name).unwrap();
    rest.lines().next().unwrap().parse().unwrap()
}

/// The Java client jetcd opens a separate stream for each watch, so it can reach the stream limit.
#[test]
fn stream_flood_is_rejected_without_blocking_other_calls_or_leaking_resources() {
    let members = Members::new(1, "").started();
    let mut frames = Frames::connect(members.port(0)).unwrap();
    let watch = message::<WatchRequest>("{create_request: {key: a}}");
    let count = 66_000;
    for stream in (1..).step_by(2).take(count) {
        frames.open(stream, "Watch/Watch");
        frames.send(&data(stream, 0, &watch));
        if stream % 2000 == 1999 {
            while !matches!(frames.next().unwrap(), (HEADERS, own, _) if own == stream) {}
        }
    }
    members.session(0).run("grant {ID: 1, TTL: 600}");
    let stream = 2 * count as u32 + 1;
    frames.open(stream, "Lease/LeaseKeepAlive");
    frames.send(&data(stream, 0, &message::<LeaseId>("{ID: 1}")));
    let renewed: LeaseResponse = frames.message(stream, &mut Vec::new());
    assert_eq!(renewed.ttl, 600);
    assert_eq!(hits(&members, "streams"), 66_000 - 65_536);
    members.wait_for_log(0, "refused a stream");
    drop(frames);
    members.wait_for("their end", || {
        members
            .curl(0, "/metrics", "")
            .find("\netcd_debugging_mvcc_watcher_total 0\n")
    });
}

#[test]
fn unread_streams_do_not_block_other_calls_on_the_same_connection() {
    let members = Members::new(1, "").started();
    let writer = members.session(0);
    writer.fill(600, 2000);
    let mut frames = Frames::connect(members.port(0)).unwrap();
    let mut streams = (1..).step_by(2);
    let all = message::<RangeRequest>("{key: a, end: z}");
    let watch = message::<WatchRequest>("{create_request: {key: a, end: z}}");
    for (count, method, request) in [
        (100, "Watch/Watch", watch.encode_to_vec()),
        (100, "KV/Range", all.encode_to_vec()),
        (100, "KV/RangeStream", all.encode_to_vec()),
        (4, "Maintenance/Snapshot", Vec::new()),
    ] {
        let framed = [&[0, 0, 0, 0, request.len() as u8], &request[..]].concat();
        for stream in streams.by_ref().take(count) {
            frames.open(stream, method);
            frames.send(&frame(DATA, 0, stream, &framed));
        }
    }
    writer.fill(4, 1 << 20);
    // The blocked watches cannot consume these requests, which would exhaust a small
    // connection-level flow-control window.
    let progress = message::<WatchRequest>("{progress_request: {}}");
    for stream in (1..200).step_by(2) {
        frames.send(&data(stream, 0, &progress).repeat(3000));
    }
    let stream = streams.next().unwrap();
    frames.open(stream, "KV/Range");
    frames.send(&data(stream, END_STREAM, &all));
    let response: RangeResponse = frames.message(stream, &mut Vec::new());
    assert_eq!(response.kvs.len(), 600);
    for limit in ["lists", "response_bytes", "slow_call", "slow_connection"] {
        assert_eq!(hits(&members, limit), 0, "{limit}");
    }
}

#[test]
fn unread_election_leader_and_lease_key_responses_share_memory_with_the_store() {
    let members = Members::new(1, "").started();
    let mut writer = members.session(0);
    let mut frames = Frames::connect(members.port(0)).unwrap();
    writer.run("grant {ID: 1, TTL: 600}");
    let put = PutRequest {
        key: [&b"e/"[..], &[b'k'; 500_000]].concat().into(),
        value: vec![0; 500_000].into(),
        lease: 1,
        ..PutRequest::default()
    };
    writer.download::<Done>("KV/Put", &put).unwrap();
    let before = peak_mib(&members);
    for stream in (1..).step_by(4).take(500) {
        frames.open(stream, "v3electionpb.Election/Observe");
        frames.send(&data(stream, END_STREAM, &message::<Claim>("{name: e}")));
        frames.open(stream + 2, "Lease/LeaseTimeToLive");
        frames.send(&data(
            stream + 2,
            END_STREAM,
            &LeaseId { id: 1, keys: true },
        ));
        let mut bytes = 0;
        while bytes < 2 * 65_535 {
            if let (DATA, _, payload) = frames.next().unwrap() {
                bytes += payload.len();
            }
        }
    }
    let growth = peak_mib(&members) - before;
    assert!(growth < 100, "from {before} MiB by {growth}");
}

#[test]
fn small_paginated_range_is_not_starved_by_larger_ranges() {
    let members = Members::new(1, "").started();
    let writer = members.session(0);
    let mut frames = Frames::connect(members.port(0)).unwrap();
    for part in 0..200 {
        let put = |number| {
            let key = format!("k{part}.{number}").into();
            Op::Put(&PutRequest {
                key,
                ..PutRequest::default()
            })
            .into()
        };
        let success = (0..125).map(put).collect();
        let txn = TxnRequest {
            success,
            ..TxnRequest::default()
        };
        writer.download::<Done>("KV/Txn", &txn).unwrap();
    }
    // Each result list takes 400 KB. The client keeps reading slowly, so no call is evicted.
    let all = message::<RangeRequest>("{key: a, end: z}");
    let streams = (1..400).step_by(2);
    for stream in streams.clone() {
        frames.open(stream, "KV/Range");
        frames.send(&data(stream, END_STREAM, &all));
    }
    frames.open(401, "KV/Range");
    let page = message::<RangeRequest>("{key: a, end: z, limit: 1000}");
    frames.send(&data(401, END_STREAM, &page));
    let mut socket = frames.0.try_clone().unwrap();
    let is_done = AtomicBool::new(false);
    let is_served = std::thread::scope(|scope| {
        scope.spawn(|| {
            let grant = |stream| frame(WINDOW_UPDATE, 0, stream, &1_u32.to_be_bytes());
            let grants = Vec::from_iter(streams.flat_map(grant));
            while !is_done.load(Ordering::Relaxed) {
                socket.write_all(&grants).unwrap();
                // The pacing models a slow reader.
                pause(100);
            }
        });
        let start = Instant::now();
        let is_served = std::iter::from_fn(|| frames.next().ok())
            .take_while(|_| start.elapsed() < WAIT_TIMEOUT)
            .any(|(kind, stream, _)| (kind, stream) == (DATA, 401));
        is_done.store(true, Ordering::Relaxed);
        is_served
    });
    assert!(is_served && hits(&members, "lists") > 0);
}

#[test]
fn watch_stream_ends_when_too_many_unread_events_are_compacted() {
    let members = Members::new(1, "").started();
    let mut writer = members.session(0);
    let mut frames = Frames::connect(members.port(0)).unwrap();
    writer.fill(3, 1 << 20);
    let watch = message::<WatchRequest>("{create_request: {key: a, end: z, start_revision: 2}}");
    for stream in (1..).step_by(2).take(200) {
        frames.open(stream, "Watch/Watch");
        frames.send(&data(stream, 0, &watch));
        frames.message::<WatchResponse>(stream, &mut Vec::new());
    }
    // The events stay unread for longer than the 1 s between two checks of the limit.
    pause(1500);
    assert_eq!(hits(&members, "compacted_events"), 0);
    writer.run("compact {revision: 4}");
    members.wait_for("the limit", || {
        (hits(&members, "compacted_events") > 0).then_some(())
    });
}

#[test]
fn member_keeps_only_one_store_in_memory_while_loading_a_snapshot() {
    let flags = "--quorate metadata.log.max.record.bytes.between.snapshots=65536";
    let members = Members::new(3, flags)
        .detection(FailureDetection::Fixed)
        .relayed()
        .started();
    if members.roles()[0] == 0 {
        let other = members.session(1).call("status {}").unwrap();
        let target = &other["header"]["member_id"];
        (members.session(0)).run(&format!("move {{targetID: {target}}}"));
    }
    let mut writer = members.session(1);
    let mut away = members.session(0);
    writer.fill(2000, 100_000);
    away.run("until get {key: k01999, keys_only: true} => {count: 1}");
    members.cut_off(0);
    let log_end: u64 = (writer.call("status {}").unwrap()["raftIndex"].as_str())
        .and_then(|index| index.parse().ok())
        .unwrap();
    let leader = members.roles()[0];
    let dir = members.path(&format!("m{leader}.etcd/member/wal/__cluster_metadata-0"));
    let has_dropped_what_the_member_lacks = (0..300).find_map(|_| {
        writer.fill(100, 100_000);
        let revision = &writer.call("status {}").unwrap()["header"]["revision"];
        writer.run(&format!("compact {{revision: {revision}}}"));
        let names = std::fs::read_dir(&dir).unwrap().flatten();
        let starts = names.filter_map(|file| {
            (file.file_name().to_str()?.strip_suffix(".log")?)
                .parse::<u64>()
                .ok()
        });
        starts.min().filter(|start| *start > log_end + 100)
    });
    assert!(has_dropped_what_the_member_lacks.is_some());
    let before = peak_mib(&members);
    members.heal();
    writer.run("puts a");
    members.wait_for("the new keys", || {
        // Until the snapshot is loaded, the member serves the old keys or delays the request.
        let size = &away.call("status {}").unwrap()["dbSize"];
        assert!(size.as_str().unwrap().len() >= 9, "{size}");
        let all = away.call("get {key: a, end: z, count_only: true, serializable: true}");
        all.ok().filter(|all| {
            assert!(all["count"] == "2000" || all["count"] == "2001", "{all}");
            all["count"] == "2001"
        })
    });
    members.wait_for_log(0, "loaded the snapshot");
    let growth = peak_mib(&members) - before;
    // Buffers for the log after the snapshot take up to 100 MiB. A second store would add 200 MiB.
    assert!(growth < 190, "from {before} MiB by {growth}");
}

#[test]
fn incomplete_requests_use_bounded_memory_and_time_out() {
    let members = Members::new(1, "").started();
    let session = members.session(0);
    let before = peak_mib(&members);
    // The requests total 800 MiB, and each lacks its last byte. They are few and large, because
    // HTTP/2 also buffers a window for each stream whose task has not been scheduled yet.
    let incomplete = bytes::Bytes::from([&[0, 0, 32, 0, 0][..], &vec![0; (2 << 20) - 1]].concat());
    let mut streams: Vec<_> = (0..400)
        .map(|_| block_on(session.client.open("KV/Put")).unwrap())
        .collect();
    streams
        .iter_mut()
        .for_each(|one| one.requests.send_data(incomplete.clone(), false).unwrap());
    members.session(0).fill(3, 1 << 20);
    assert!(
        streams
            .iter_mut()
            .all(|one| block_on(one.next::<Done>()).is_err())
    );
    assert!(hits(&members, "request_bytes") > 0);
    assert!(hits(&members, "slow_request") > 0);
    // A member that kept all requests would need their total. The peak cannot show the limit more
    // exactly, because it includes freed buffers, which the allocator returns after a delay.
    let growth = peak_mib(&members) - before;
    assert!(growth < 800, "the peak grew by {growth} MiB");
}
