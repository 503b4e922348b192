//! Tests when a sole voter deletes keys with a TTL, and which renewals it accepts.

mod saved_ages;

use super::*;
use quorate_format::{
    ConditionSettings, ConditionSupport, EXPIRY_OFF_MESSAGE, TTL_HEADER, records,
};
use quorate_wire::renewal::{RenewalBatch, RenewalRefusal, RenewalRequest, RenewedKey};

const TTL_MS: u64 = 1_000;

/// The most by which these tests let an expiry be late.
const LATENESS_MS: u64 = 200;

struct Expiring {
    harness: Harness,
    /// The keys of each appended batch of tombstones.
    deletions: Vec<Vec<String>>,
    last_response: Option<ApiResponse>,
    is_disk_stuck: bool,
}

impl Expiring {
    fn before_switch() -> Self {
        let mut leader = Self {
            harness: Harness::leader(1),
            deletions: Vec::new(),
            last_response: None,
            is_disk_stuck: false,
        };
        leader.change_settings(|settings| settings.support_level = ConditionSupport::On);
        leader
    }

    fn new() -> Self {
        let mut leader = Self::before_switch();
        leader.switch_expiry_on();
        leader
    }

    fn switch_expiry_on(&mut self) {
        self.change_settings(|settings| settings.expiry_start = Some(Offset(0)));
    }

    fn change_settings(&mut self, change: impl FnOnce(&mut ConditionSettings)) {
        let Harness { member, now, .. } = &mut self.harness;
        let mut settings = member.replica.condition_settings();
        change(&mut settings);
        let replica = &mut member.replica;
        replica.append_condition_settings(*now, settings).unwrap();
        self.run_for(10);
    }

    fn run_iteration(&mut self) {
        self.harness.member.finish_turn(self.harness.now);
        while let Some(work) = self.harness.member.next_work(self.harness.now) {
            if let Work::Answer(answer) = &work
                && let Some(response @ (ApiResponse::Produce(_) | ApiResponse::Renewal(_))) =
                    answer.response()
            {
                self.last_response = Some(response.clone());
                continue;
            }
            if let Work::Log(LogCommand::Append(batch)) = &work {
                let records = records(&batch.bytes).unwrap().map(Result::unwrap);
                let keys = records.filter(|record| record.value.is_none());
                let keys = keys.map(|record| String::from_utf8_lossy(record.key.unwrap()).into());
                self.deletions
                    .extend(Some(Vec::from_iter(keys)).filter(|keys| !keys.is_empty()));
            }
            self.harness.carry_out(work);
        }
        self.harness.store_history();
    }

    /// Runs for `ms`, with iterations only when a timer or a flush causes one.
    fn run_for(&mut self, ms: u64) {
        let end = self.harness.now.instant.plus_ms(ms);
        loop {
            self.run_iteration();
            let Harness { now, member, .. } = &self.harness;
            if self.harness.flushed < self.harness.appended && !self.is_disk_stuck {
                self.harness.report_flush();
            } else if now.instant < end {
                let next = member.next_deadline().map_or(end, |at| at.min(end));
                self.harness.now.instant = next.max(now.instant.plus_ms(1));
            } else {
                return;
            }
        }
    }

    /// Writes `keys` in one batch, and returns the offset of the first.
    fn put_with(&mut self, keys: &[impl AsRef<[u8]>], headers: &[(&str, &str)]) -> Offset {
        let offset = self.harness.appended;
        let batch = batch_of(keys, headers);
        self.harness.submit_produce(0, -1, 60_000, batch);
        self.run_for(0);
        offset
    }

    fn put(&mut self, key: &str) -> Offset {
        self.put_with(&[key], &[(TTL_HEADER, "1000")])
    }

    /// Returns the error code and the message of the last response.
    fn error(&mut self) -> (ErrorCode, String) {
        let (code, message) = match self.last_response.take() {
            Some(ApiResponse::Renewal(response)) => (response.error_code, response.error_message),
            Some(ApiResponse::Produce(response)) => {
                let partition = &response.responses[0].partition_responses[0];
                (partition.error_code, partition.error_message.clone())
            }
            other => panic!("{other:?}"),
        };
        (code, message.unwrap_or_default())
    }

    fn send_renewal(&mut self, keys: &[(&'static str, Offset)]) {
        let renewed = |&(key, offset): &(&'static str, Offset)| RenewedKey {
            key: key.into(),
            offset,
        };
        let batch = RenewalBatch {
            linger_ms: 0,
            keys: keys.iter().map(renewed).collect(),
        };
        let request = ApiRequest::Renewal(RenewalRequest {
            topic: TOPIC.into(),
            batch: Some(batch),
            ..Default::default()
        });
        self.harness.submit(1, VERSION, 0, request);
        self.run_for(0);
    }

    /// Renews `keys`, and returns the refusals with their indexes.
    fn renew(&mut self, keys: &[(&'static str, Offset)]) -> Vec<(i32, RenewalRefusal)> {
        self.send_renewal(keys);
        let Some(ApiResponse::Renewal(response)) = self.last_response.take() else {
            panic!("no response to the renewal");
        };
        assert_eq!(response.error_code, ErrorCode::NONE);
        response.refused_keys
    }

    fn age_ms(&mut self, offset: Offset) -> u64 {
        let Harness { member, now, .. } = &mut self.harness;
        member.replica.record_age_ms(now.instant, offset)
    }

    fn deleted(&self) -> Vec<String> {
        self.deletions.concat()
    }

    /// Checks that `keys` and no others are deleted soon after `ms`, and none of them earlier.
    #[track_caller]
    fn assert_deleted_after(&mut self, ms: u64, keys: &[&str]) {
        self.run_for(ms);
        assert_eq!(self.deleted(), [""; 0]);
        self.run_for(LATENESS_MS);
        assert_eq!(self.deleted(), keys);
    }
}

fn batch_of(keys: &[impl AsRef<[u8]>], headers: &[(&str, &str)]) -> Vec<u8> {
    let headers = headers.iter();
    let headers = Vec::from_iter(headers.map(|(name, value)| (*name, Some(value.as_bytes()))));
    let mut builder = BatchBuilder::produced();
    for key in keys {
        builder.push(NewRecord {
            key: Some(key.as_ref()),
            headers: &headers,
            ..NewRecord::value(1_000, b"value")
        });
    }
    builder.build()
}

#[test]
fn key_is_deleted_just_after_its_ttl_also_by_a_leader_that_was_idle_for_long() {
    let mut leader = Expiring::new();
    leader.run_for(3_600_000);
    leader.put_with(&["long"], &[(TTL_HEADER, "600000")]);
    leader.assert_deleted_after(600_000, &["long"]);
}

#[test]
fn later_write_replaces_or_removes_the_ttl_but_a_refused_one_does_not() {
    let mut leader = Expiring::new();
    for key in ["kept", "longer", "refused"] {
        leader.put(key);
    }
    leader.run_for(500);
    leader.put_with(&["kept"], &[]);
    leader.put_with(&["longer"], &[(TTL_HEADER, "5000")]);
    // The first record of this batch is indexed before the second one fails.
    leader.put_with(&["refused", "refused"], &[("quorate.if.offset", "5")]);
    let (_, message) = leader.error();
    assert!(message.starts_with("record 1 fails"), "{message}");
    leader.assert_deleted_after(500, &["refused"]);
    leader.deletions.clear();
    leader.assert_deleted_after(4_500 - LATENESS_MS, &["longer"]);
}

#[test]
fn renewals_keep_a_key_without_a_record_and_restart_its_age() {
    let mut leader = Expiring::new();
    let offset = leader.put("worker");
    let end = leader.harness.appended;
    for _ in 0..100 {
        leader.run_for(TTL_MS - 1);
        assert!(leader.age_ms(offset) >= TTL_MS - LATENESS_MS);
        assert_eq!(leader.renew(&[("worker", offset)]), []);
        assert_eq!(leader.age_ms(offset), 0);
    }
    assert_eq!(leader.harness.appended, end);
    leader.assert_deleted_after(TTL_MS, &["worker"]);
}

#[test]
fn renewal_is_refused_for_each_key_that_is_not_the_named_live_value() {
    let mut leader = Expiring::new();
    let plain = leader.put_with(&["plain"], &[]);
    let [live, replaced, uncommitted] = ["live", "replaced", "uncommitted"].map(|k| leader.put(k));
    leader.put("replaced");
    leader.is_disk_stuck = true;
    leader.put("uncommitted");
    let refused = leader.renew(&[
        ("live", live),
        ("plain", plain),
        ("replaced", replaced),
        ("uncommitted", uncommitted),
        ("absent", live),
    ]);
    let replaced = [2, 3, 4].map(|index| (index, RenewalRefusal::Replaced));
    assert_eq!(refused[0], (1, RenewalRefusal::NoTtl));
    assert_eq!(refused[1..], replaced);
}

#[test]
fn expired_key_is_not_renewed_and_looks_alive_until_its_tombstone_is_committed() {
    let mut leader = Expiring::new();
    let keys = Vec::from_iter((0..513).map(|number| number.to_string()));
    let first = leader.put_with(&keys, &[(TTL_HEADER, "1000")]);
    let last = first + 512;
    leader.is_disk_stuck = true;
    leader.run_for(5 * TTL_MS);
    assert_eq!(leader.deleted(), keys[..512]);
    assert_eq!(
        leader.renew(&[("0", first), ("512", last)]),
        [(0, RenewalRefusal::Replaced), (1, RenewalRefusal::Expired)]
    );
    assert!(leader.age_ms(first) < TTL_MS && leader.age_ms(last) < TTL_MS);
    leader.is_disk_stuck = false;
    leader.run_for(0);
    assert_eq!(leader.deleted(), keys);
    assert!(leader.age_ms(first) >= TTL_MS);
}

#[test]
fn many_expiries_take_few_batches() {
    let mut leader = Expiring::new();
    let keys = Vec::from_iter((0..20_000).map(|number| format!("{number:05}")));
    leader.put_with(&keys, &[(TTL_HEADER, "1000")]);
    leader.run_for(TTL_MS + LATENESS_MS);
    assert_eq!(leader.deleted(), keys);
    assert!(leader.deletions.len() <= keys.len() / 512 + 2);
    let stats = leader.harness.member.replica.key_index_stats().unwrap();
    assert_eq!((stats.key_count, stats.expiring_key_count), (0, 0));
}

#[test]
fn short_ttl_does_not_wait_for_a_mass_expiry() {
    let mut leader = Expiring::new();
    let keys = Vec::from_iter((0..2_000).map(|number| format!("{number:04}")));
    leader.put_with(&keys, &[(TTL_HEADER, "1000")]);
    leader.run_for(TTL_MS - 50);
    leader.put_with(&["worker"], &[(TTL_HEADER, "100")]);
    // Each batch of tombstones takes 200 ms to commit.
    leader.is_disk_stuck = true;
    while leader.deleted().len() <= keys.len() {
        leader.run_for(200);
        leader.harness.report_flush();
    }
    assert!(
        leader.deletions[..3]
            .concat()
            .contains(&"worker".to_owned())
    );
}

#[test]
fn ttl_leaves_out_a_pause_of_the_leader_and_a_stuck_disk() {
    let pause = |leader: &mut Expiring| {
        leader.harness.now.instant = leader.harness.now.instant.plus_ms(60_000);
    };
    let stick = |leader: &mut Expiring| {
        leader.is_disk_stuck = true;
        leader.put_with(&["other"], &[]);
        leader.run_for(10_000);
        leader.is_disk_stuck = false;
    };
    for fault in [pause, stick] {
        let mut leader = Expiring::new();
        let offset = leader.put("worker");
        // Without commits, only the renewals keep the ticks of the clock short.
        for _ in 0..200 {
            leader.run_for(TTL_MS / 3);
            assert_eq!(leader.renew(&[("worker", offset)]), []);
        }
        fault(&mut leader);
        leader.run_for(TTL_MS / 2);
        assert_eq!(leader.renew(&[("worker", offset)]), []);
    }
}

#[test]
fn ttl_is_refused_before_the_switch_and_a_stored_header_never_takes_effect() {
    let mut leader = Expiring::before_switch();
    let off = (ErrorCode::POLICY_VIOLATION, EXPIRY_OFF_MESSAGE.to_owned());
    leader.put("refused");
    assert_eq!(leader.error(), off);
    leader.send_renewal(&[]);
    assert_eq!(leader.error(), off);
    leader.put_with(&["misspelt"], &[("quorate.ttl", "1000")]);
    assert_eq!(leader.error().0, ErrorCode::INVALID_RECORD);

    // A log of release 0.7.0 may have the header, which its leader has stored unchecked.
    let old = leader.harness.appended;
    let batch = batch_of(&["old"], &[(TTL_HEADER, "1000")]);
    let info = quorate_format::check_produced(&batch).unwrap();
    let Harness { member, now, .. } = &mut leader.harness;
    let replica = &mut member.replica;
    (replica.append_produced(*now, (&batch).into(), &info)).unwrap();
    leader.switch_expiry_on();
    leader.change_settings(|settings| settings.live_keys_max = 100);
    leader.put("new");
    leader.assert_deleted_after(TTL_MS, &["new"]);
    assert_eq!(leader.renew(&[("old", old)]), [(0, RenewalRefusal::NoTtl)]);
    assert!(leader.age_ms(old) > TTL_MS);
}

#[test]
fn keys_neither_expire_nor_get_a_ttl_while_conditions_are_off() {
    let mut leader = Expiring::new();
    leader.put("worker");
    leader.change_settings(|settings| settings.support_level = ConditionSupport::Off);
    leader.put("refused");
    let (code, message) = leader.error();
    assert_eq!(code, ErrorCode::POLICY_VIOLATION);
    assert!(message.contains("--set conditions=on"), "{message}");
    leader.run_for(5 * TTL_MS);
    leader.change_settings(|settings| settings.support_level = ConditionSupport::On);
    leader.assert_deleted_after(TTL_MS - 10, &["worker"]);
}

#[test]
fn malformed_ttl_is_refused_with_its_cause() {
    let mut leader = Expiring::new();
    let long_key = "k".repeat((32 << 10) + 1);
    let valid = (TTL_HEADER, "1000");
    for (key, headers, cause) in [
        ("key", &[(TTL_HEADER, "10s")][..], "decimal text"),
        ("key", &[(TTL_HEADER, "0")], "between 100 and"),
        ("key", &[valid, valid], "two quorate.ttl.ms"),
        ("key", &[("Quorate-TTL", "1000")], "resembles"),
        (&long_key, &[valid], "longer than 32 KiB"),
    ] {
        leader.put_with(&[key], headers);
        let (code, message) = leader.error();
        assert_eq!(code, ErrorCode::INVALID_RECORD);
        assert!(message.contains(cause), "{message}");
    }
    leader.put(&long_key[1..]);
    leader.assert_deleted_after(TTL_MS, &[&long_key[1..]]);
}

#[test]
fn full_memory_for_ttls_refuses_new_keys_but_no_rewrites() {
    let mut leader = Expiring::new();
    leader.change_settings(|settings| settings.live_keys_max = 1_000);
    let key = |number: usize| format!("{number:0>32000}");
    for number in 0..32 {
        leader.put(&key(number));
        assert_eq!(leader.error().0, ErrorCode::NONE);
    }
    leader.put(&key(32));
    assert_eq!(leader.error().0, ErrorCode::POLICY_VIOLATION);
    leader.put(&key(0));
    assert_eq!(leader.error().0, ErrorCode::NONE);
    leader.run_for(TTL_MS + LATENESS_MS);
    assert_eq!(leader.deleted().len(), 32);
    leader.put(&key(32));
    assert_eq!(leader.error().0, ErrorCode::NONE);
}
