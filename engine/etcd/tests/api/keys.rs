//! Tests of the KV service: Put, DeleteRange, Range, Txn and Compact.

use crate::common::members::Members;
use crate::common::script::message;
use quorate_etcd::api::messages::*;

scripts! {
    r01_r02_only_a_change_of_keys_takes_the_next_revision "
        get {key: a} => {rev: 1}
        put {key: a} => {rev: 2}
        put {key: a} => {rev: 3}
        del {key: b} => {rev: 3, deleted: ~}
        del {key: a} => {rev: 4, deleted: 1}"
    r03_leases_compact_and_alarms_take_no_revision "
        grant {TTL: 60}
        compact {revision: 1}
        alarm {action: ACTIVATE, alarm: NOSPACE}
        get {key: a} => {rev: 1}"
    r04_a_deleted_key_begins_again "
        puts a a
        del {key: a, prev_kv: true} => {prev_kvs: [{version: 2, create_revision: 2}]}
        puts a
        get {key: a} => {kvs: [{version: 1, create_revision: 5}]}"
    r05_a_key_must_have_bytes_but_a_value_need_not "
        put {} => 3 key is not provided
        get {} => 3 key is not provided
        del {} => 3 key is not provided
        txn {compare: [{}]} => 3 key is not provided
        put {key: a}
        get {key: a} => {kvs: [{value: ~}]}"
    r06_a_put_keeps_only_what_exists "
        put {key: a, ignore_value: true} => 3 key not found
        put {key: a, ignore_lease: true} => 3 key not found
        puts a
        put {key: a, ignore_value: true, value: w} => 3 value is provided
        put {key: a, ignore_lease: true, lease: 1} => 3 lease is provided
        put {key: a, ignore_value: true}
        get {key: a} => {kvs: [{value: v, version: 2}]}"
    r08_an_interval_stops_before_its_end r#"
        puts a b c
        get {key: a, end: c} => {kvs: [a, b]}
        get {key: b, end: "\0"} => {kvs: [b, c]}
        get {key: c, end: a} => {kvs: ~}
        get {key: a, end: a} => {kvs: ~}"#
    r09_r10_r44_the_past_is_readable_back_to_compact "
        puts a a a
        get {key: a, revision: 2} => {rev: 4, kvs: [{version: 1}]}
        get {key: a, revision: -7} => {kvs: [{version: 3}]}
        get {key: a, revision: 5} => 11 mvcc: required revision is a future revision
        compact {revision: 5} => 11 mvcc: required revision is a future revision
        compact {revision: 3}
        get {key: a, revision: 3} => {kvs: [{version: 2}]}
        get {key: a, revision: 2} => 11 mvcc: required revision has been compacted
        compact {revision: 3} => 11 mvcc: required revision has been compacted"
    r11_r12_r13_the_limit_comes_last_and_leaves_the_count "
        puts c B a
        get {key: A, end: z, limit: -1} => {kvs: [B, a, c], more: ~}
        get {key: A, end: z, limit: 3} => {count: 3, more: ~}
        get {key: A, end: z, limit: 2} => {kvs: [B, a], count: 3, more: true}
        get {key: A, end: z, limit: 1, max_mod_revision: 2} => {kvs: [c], count: 3, more: ~}
        get {key: A, end: z, limit: 1, count_only: true} => {kvs: ~, count: 3, more: ~}
        get {key: A, end: z, limit: 1, sort_target: MOD, sort_order: DESCEND} => {kvs: [a]}
        get {key: A, sort_order: 3} => 3 invalid sort option"
    r14_a_target_alone_sorts_all_keys_upwards "
        puts c b a
        get {key: a, end: z, sort_target: CREATE, limit: 1} => {kvs: [c]}"
    r15_keys_only_drops_value_and_lease "
        grant {ID: 1, TTL: 60}
        put {key: a, value: z, lease: 1}
        puts b
        get {key: a, keys_only: true} => {kvs: [{value: ~, lease: ~, version: 1, mod_revision: 2}]}
        get {key: a, end: z, keys_only: true, sort_target: VALUE} => {kvs: [b, {value: ~}]}"
    r17_a_stream_has_limits_but_no_sorting "
        puts a b
        stream {key: a, end: z, limit: 1} => {range_response: {kvs: [a], count: 2, more: true}}
        stream {key: a, end: z, count_only: true} => {range_response: {kvs: ~, count: 2}}
        stream {key: a, sort_order: DESCEND} => 12 RangeStream does not support custom sort orders
        stream {key: a, min_mod_revision: 1} => 12 RangeStream does not support revision filters"
    r18_r19_a_txn_is_one_revision_and_reads_its_writes "
        txn {} => {rev: 1, succeeded: true}
        txn {success: [{get: {key: a}}, {put: {key: a}}, {put: {key: b}}, {get: {key: a, end: z}}]}
        => {rev: 2, responses: [{response_range: {rev: 1, kvs: ~}}, {}, {},
        .. {response_range: {rev: 2, kvs: [{mod_revision: 2}, {mod_revision: 2}]}}]}"
    r20_r21_r23_missing_numbers_are_zero_and_missing_values_fail "
        txn {compare: [{key: a, version: 0}, {key: a, target: CREATE}, {key: a, target: LEASE},
        .. {key: a, target: MOD, version: 9}]} => {succeeded: true}
        txn {compare: [{key: a, target: VALUE}]} => {succeeded: ~}
        txn {compare: [{key: a, target: VALUE, result: NOT_EQUAL, value: v}]} => {succeeded: ~}"
    r22_a_compare_covers_its_whole_interval "
        puts a b b c
        txn {compare: [{key: a, end: z, version: 1}]} => {succeeded: ~}
        txn {compare: [{key: a, end: z, result: GREATER}]} => {succeeded: true}
        txn {compare: [{key: x, end: z, version: 0}]} => {succeeded: true}"
    r24_all_compares_come_before_all_writes "
        txn {success: [{put: {key: a}}, {txn: {compare: [{key: a, version: 0}]}}]}
        => {responses: [{}, {response_txn: {succeeded: true, header: {revision: ~}}}]}"
    r25_r26_a_branch_writes_a_key_once "
        txn {failure: [{put: {key: a}}, {put: {key: a}}]} => 3 duplicate key given in txn request
        txn {success: [{put: {key: b}}, {txn: {failure: [{del: {key: a, end: z}}]}}]}
        => 3 duplicate key given in txn request
        txn {success: [{put: {key: a}}], failure: [{put: {key: a}}]} => {rev: 2}
        txn {success: [{del: {key: a}}, {del: {key: a, end: z}}]} => {rev: 3}"
    r27_a_delete_without_an_end_overlaps_too r#"
        txn {success: [{put: {key: b}}, {del: {key: a, end: "\0"}}]}
        => 3 duplicate key given in txn request"#
    r29_an_error_in_the_chosen_branch_writes_nothing "
        txn {success: [{put: {key: a}}, {put: {key: b, lease: 1}}]} => 5 requested lease not found
        txn {success: [{put: {key: a}}, {get: {key: a, revision: 2}}]}
        => 11 mvcc: required revision is a future revision
        txn {failure: [{put: {key: b, lease: 1}}]} => {rev: 1}"
    r61_an_alarm_stops_only_growth "
        puts a
        grant {ID: 1, TTL: 60}
        alarm {action: ACTIVATE, alarm: NOSPACE}
        put {key: b} => 8 mvcc: database space exceeded
        grant {TTL: 60} => 8 mvcc: database space exceeded
        get {key: a} => {kvs: [a]}
        renew {ID: 1} => {TTL: 60}
        del {key: a}
        compact {revision: 3}
        alarm {action: DEACTIVATE, alarm: NOSPACE} => {alarms: [{}]}
        puts b"
    a_delete_and_a_compact_end_the_alarm_of_the_quota("--quota-backend-bytes=1000") "
        puts a b c d
        put {key: e} => 8 mvcc: database space exceeded
        alarm {} => {alarms: [{alarm: NOSPACE}]}
        del {key: a, end: z} => {rev: 6}
        compact {revision: 6}
        alarm {} => {alarms: ~}
        puts e"
    old_revisions_go_by_time("--auto-compaction-retention=1s") "
        puts a a
        until get {key: a, revision: 2} => 11 mvcc: required revision has been compacted"
    old_revisions_go_by_number("--auto-compaction-mode=revision --auto-compaction-retention=2") "
        puts a a a a
        until get {key: a, revision: 2} => 11 mvcc: required revision has been compacted
        get {key: a, revision: 3}"
}

#[test]
fn r16_only_the_last_range_stream_response_has_the_totals() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    session.run("stream {key: a} => {range_response: {rev: 1, kvs: ~}}");
    session.fill(600, 2000);
    let request: RangeRequest = message("{key: a, end: z, limit: 590}");
    let parts = session
        .download::<RangeStreamResponse>("KV/RangeStream", &request)
        .unwrap();
    let mut parts: Vec<_> = parts
        .into_iter()
        .flat_map(|part| part.range_response)
        .collect();
    let kvs: Vec<_> = parts
        .iter_mut()
        .flat_map(|part| std::mem::take(&mut part.kvs))
        .collect();
    let whole = RangeResponse {
        kvs,
        ..parts.pop().unwrap()
    };
    assert_eq!((whole.kvs.len(), whole.count, whole.more), (590, 600, true));
    assert!(session.download("KV/Range", &request) == Ok(vec![whole]));
    assert!(!parts.is_empty() && parts.iter().all(|part| *part == RangeResponse::default()));
    // A large Range is deferred, but must see only the writes that precede it in the Txn.
    session.run(
        "txn {success: [{put: {key: a}}, {get: {key: a, end: z, limit: 1}}, {put: {key: b}}]}
         => {responses: [{}, {response_range: {count: 601}}, {}]}",
    );
}

#[test]
fn r28_nested_txns_share_the_limit_of_128_operations() {
    let members = Members::new(1, "").started();
    let refused = "3 too many operations in txn request";
    for (outer, inner, result) in [
        (127, 0, "{}"),
        (128, 0, refused),
        (100, 27, "{}"),
        (100, 28, refused),
    ] {
        let [outer, inner] = [outer, inner].map(|count| "{get: {key: a}},".repeat(count));
        members.session(0).run(&format!(
            "txn {{success: [{outer} {{txn: {{success: [{inner}]}}}}]}} => {result}"
        ));
    }
}

#[test]
fn a_txn_that_reads_too_much_is_refused_before_it_writes() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    for part in 0..120 {
        let puts = Vec::from_iter((0..100).map(|key| format!("{{put: {{key: k{part}.{key}}}}}")));
        session
            .call(&format!("txn {{success: [{}]}}", puts.join(", ")))
            .unwrap();
    }
    let txn = |order: &str, reads| {
        let reads = format!(", {{get: {{key: '!', end: '~~', limit: 1, {order}}}}}").repeat(reads);
        format!("txn {{success: [{{put: {{key: written}}}}{reads}]}}")
    };
    // Finding the newest key scans the range, and finding the last key does not.
    let last = "sort_order: DESCEND";
    let newest = "sort_order: DESCEND, sort_target: MOD";
    assert_eq!(session.call(&txn(newest, 120)).unwrap_err().code, 8);
    session.run("get {key: written} => {kvs: ~}");
    session.call(&txn(newest, 60)).unwrap();
    session.run("get {key: written} => {kvs: [written]}");
    session.call(&txn(last, 120)).unwrap();
}
