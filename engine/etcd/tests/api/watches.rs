//! Tests of the Watch service.

use crate::common::members::Members;

scripts! {
    r31_a_watch_gets_the_next_free_id_or_its_own "
        watch {key: a} => {created: true, rev: 1, watch_id: ~}
        watch {key: a, watch_id: 1} => {created: true, watch_id: 1}
        watch {key: a} => {watch_id: 2}"
    r32_a_refusal_leaves_the_stream_open "
        watch {key: a, watch_id: 7}
        watch {key: a, watch_id: 7} => {created: true, canceled: true, watch_id: -1,
        .. cancel_reason: 'mvcc: duplicate watch ID provided on the WatchStream'}
        watch {key: b, end: a} => {watch_id: -1, cancel_reason: 'mvcc: watcher range is empty'}
        watch {key: a, start_revision: -1} => {watch_id: -1, canceled: true}
        puts a
        next => {watch_id: 7, events: [a]}"
    r33_r41_a_watch_is_silent_until_its_first_revision "
        puts a b
        watch {key: a, start_revision: 2}
        next => {events: [a]}
        watch {key: b}
        watch {key: c, start_revision: 5}
        watch {key: c, start_revision: 1, filters: [NOPUT]}
        puts c
        quiet
        puts c
        next => {events: [{kv: {mod_revision: 5}}]}"
    r35_events_follow_the_operations_and_then_the_keys "
        watch {key: a, end: z}
        txn {success: [{put: {key: c}}, {put: {key: a}}, {put: {key: b}}]}
        next => {events: [c, a, b]}
        del {key: a, end: z}
        next => {events: [a, b, c]}"
    r37_an_event_has_the_previous_version_while_that_is_readable "
        puts a a
        compact {revision: 3}
        del {key: a}
        puts a
        watch {key: a, start_revision: 3, prev_kv: true}
        events 3 => [{prev_kv: ~}, {type: DELETE, prev_kv: {version: 2},
        .. kv: {key: a, mod_revision: 4, create_revision: ~, version: ~, value: ~}}, {prev_kv: ~}]"
    r39_progress_needs_watches_that_have_begun "
        send {progress_request: {}}
        quiet
        watch {key: a}
        puts b
        send {progress_request: {}}
        next => {watch_id: -1, rev: 2, events: ~}
        watch {key: a, start_revision: 9}
        send {progress_request: {}}
        quiet"
    r40_an_idle_watch_can_ask_for_notifications("--watch-progress-notify-interval=200ms") "
        puts b
        watch {key: a}
        watch {key: a, progress_notify: true}
        next => {watch_id: 1, rev: 2, events: ~}
        next => {watch_id: 1, rev: 2, events: ~}"
    r42_a_cancel_ends_a_watch_and_a_half_close_does_not "
        watch {key: a}
        watch {key: b}
        send {cancel_request: {watch_id: 9}}
        send {cancel_request: {watch_id: 1}}
        next => {watch_id: 1, canceled: true}
        half-close
        puts b a
        next => {events: [a]}"
    r45_r46_watches_reach_back_to_compact "
        puts a
        del {key: a}
        compact {revision: 3}
        watch {key: a, start_revision: 3}
        next => {events: [{type: DELETE}]}
        watch {key: a, start_revision: 2} => {created: true, canceled: ~}
        next => {canceled: true, compact_revision: 3, events: ~}"
}

#[test]
fn r34_r38_watch_events_have_no_gaps_and_precede_progress_notifications() {
    let members = Members::new(1, "").started();
    let [mut watcher, writer] = [0, 0].map(|member| members.session(member));
    writer.fill(300, 4000);
    let writing = std::thread::spawn(move || writer.fill(700, 4000));
    watcher.run("watch {key: a, end: z, start_revision: 2}");
    let mut seen = 1;
    let mut confirmed = 0;
    while confirmed < 1001 {
        let response = watcher.response().unwrap();
        if response.events.is_empty() {
            confirmed = response.header.unwrap().revision;
            assert_eq!((response.watch_id, confirmed), (-1, seen));
            continue;
        }
        for event in response.events {
            seen += 1;
            assert_eq!(event.kv.unwrap().mod_revision, seen);
        }
        watcher.run("send {progress_request: {}}");
    }
    writing.join().unwrap();
}

#[test]
fn r36_large_revision_is_fragmented_only_if_the_watch_requests_fragments() {
    let members = Members::new(1, "").started();
    let [mut whole, mut split] = [0, 0].map(|member| members.session(member));
    whole.fill(7, 1 << 20);
    split.run("watch {key: a, end: z, prev_kv: true, fragment: true}");
    whole.run("watch {key: a, end: z, prev_kv: true} \n del {key: a, end: z}");
    assert_eq!(
        whole.response().map(|one| (one.events.len(), one.fragment)),
        Ok((7, false))
    );
    for left in (0..7).rev() {
        assert_eq!(
            split.response().map(|one| (one.events.len(), one.fragment)),
            Ok((1, left > 0))
        );
    }
}

#[test]
fn r43_stalled_watch_gets_all_events_or_a_compaction_error() {
    let members = Members::new(1, "").started();
    let mut sessions = [0, 0].map(|member| members.session(member));
    sessions
        .iter_mut()
        .for_each(|session| session.run("watch {key: a, end: z}"));
    sessions[0].fill(1500, 8000);
    for (session, compacted) in sessions.iter_mut().zip([0, 1501]) {
        let mut seen = 1;
        let mut ended = 0;
        while seen < 1501 && ended == 0 {
            let response = session.response().unwrap();
            ended = response.compact_revision;
            for event in response.events {
                seen += 1;
                assert_eq!(event.kv.unwrap().mod_revision, seen);
            }
        }
        assert_eq!(ended, compacted);
        let _ = session.call("compact {revision: 1501}");
    }
}
