//! Clients that take much and read nothing.
#![allow(clippy::disallowed_methods)] // tests read clocks

mod common;

use common::members::Members;
use common::script::{Session, message};
use common::{block_on, pause, until};
use quorate_etcd::api::error::Error;
use quorate_etcd::api::messages::*;
use quorate_etcd::api::schema::Message;
use quorate_etcd::transfer::client::Stream;

fn peak_mib(members: &Members) -> usize {
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", members.running[&0].0.id())).unwrap();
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
    let (honest, all) = (
        members.session(0),
        message::<RangeRequest>("{key: a, end: z}"),
    );
    honest.fill(30, 1 << 20);
    let (before, watch) = (
        peak_mib(&members),
        message::<WatchRequest>("{create_request: {key: a, end: z, start_revision: 1}}"),
    );
    // Their responses have 70 GiB.
    let greedy = [0; 12].map(|member| members.session(member));
    let _unread = greedy.map(|one| {
        (
            open(&one, 100, "KV/Range", &all),
            open(&one, 100, "Watch/Watch", &watch),
        )
    });
    pause(1000);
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

#[test]
fn a_flood_of_streams_is_refused_and_leaves_nothing_behind() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    let mut streams = open(
        &session,
        5000,
        "Watch/Watch",
        &message::<WatchRequest>("{create_request: {key: a}}"),
    );
    let errors: Vec<_> = streams
        .iter_mut()
        .filter_map(|one| block_on(one.next::<Done>()).err())
        .collect();
    assert!(
        errors == vec![Error::BUSY; 5000 - 4096],
        "{} {:?}",
        errors.len(),
        errors.first()
    );
    session.run("puts a");
    drop(streams);
    until("their end", || {
        members
            .curl(0, "/metrics", "")
            .find("\netcd_debugging_mvcc_watcher_total 0\n")
    });
}

#[test]
fn unfinished_requests_take_bounded_memory_and_end() {
    let members = Members::new(1, "").started();
    let (session, before) = (members.session(0), peak_mib(&members));
    let half = bytes::Bytes::from([&[0, 0, 32, 0, 0][..], &vec![0; 1 << 20]].concat());
    let mut streams: Vec<_> = (0..800)
        .map(|_| block_on(session.client.open("KV/Put")).unwrap())
        .collect();
    streams
        .iter_mut()
        .for_each(|one| one.requests.send_data(half.clone(), false).unwrap());
    members.session(0).fill(3, 1 << 20);
    assert!(
        streams
            .iter_mut()
            .all(|one| block_on(one.next::<Done>()).is_err())
    );
    assert!(
        peak_mib(&members) < before + 500,
        "from {before} to {} MiB",
        peak_mib(&members)
    );
}
