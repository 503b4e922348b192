//! A scenario that restores a backup with TTLs, under the faults of `restores.rs`. The one key that
//! got its TTL after the switch must live for that whole TTL again, and must then expire.

use super::restores::{backup_file, random_restore_scenario, restore_quorum};
use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use quorate_format::{BatchBuilder, ConditionSettings, NewRecord, TTL_HEADER};
use quorate_raft::Offset;

const TTL_MS: u64 = 5_000;

/// The key at each offset of the backup, and its TTL. Expiry begins at offset 1.
const RECORDS: [(&[u8], Option<u64>); 4] = [
    (b"before", Some(100)),
    (b"expires", Some(TTL_MS)),
    (b"overwritten", Some(100)),
    (b"overwritten", None),
];

pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut settings = ConditionSettings::default();
    settings.set("conditions", Some("on")).expect("a setting");
    settings.expiry_start = Some(Offset(1));
    let batches = RECORDS.map(|(key, ttl_ms)| {
        let ttl = ttl_ms.map(|ms| ms.to_string());
        let header = ttl.as_ref().map(|ttl| (TTL_HEADER, Some(ttl.as_bytes())));
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord {
            key: Some(key),
            headers: header.as_slice(),
            ..NewRecord::value(0, b"value")
        });
        builder.build()
    });
    let backup = backup_file(Some(settings), None, batches);
    let mut site = BootstrapSim::new(random_restore_scenario(scenario, rng), rng, trace);
    let is_gone = |site: &BootstrapSim<'_>, key: &[u8]| {
        let mut running = site.hosts.iter().flat_map(|host| &host.node.running_state);
        running.any(|running| running.member.replica.committed_key_offset(key) == Some(None))
    };
    restore_quorum(&mut site, 0, &backup, rng)?;
    let time_allowed = 2 * TTL_MS * MS + 10 * S;
    if !site.run_until(time_allowed, |site| Ok(is_gone(site, b"expires")))? {
        return Err(Violation::Stuck {
            waited_ms: time_allowed / MS,
            what: "a restored key did not expire".to_owned(),
        });
    }
    if site.now < TTL_MS * MS || is_gone(&site, b"before") || is_gone(&site, b"overwritten") {
        let what = "a restored key expired early, or without a TTL";
        return Err(Violation::State(what.to_owned()));
    }
    Ok(())
}
