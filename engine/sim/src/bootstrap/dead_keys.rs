//! Scenarios that bound the life of a key that nobody renews: through transfers, through crashes of
//! the leader, and on a compacted log whose quota the keys have filled. Its owner's last renewal
//! must also count after a crash.

use super::restores::{backup_file, restore_quorum};
use super::site::{BootstrapSim, HostEvent};
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{TOPIC, TOPIC_ID};
use quorate_format::{
    BatchBuilder, Cleanup, CleanupPolicy, ConditionSettings, ConditionSupport, NewRecord,
    TTL_HEADER,
};
use quorate_raft::{Epoch, ErrorCode, HandOver, Offset, Role};
use quorate_replica::replica::Replica;
use quorate_replica::ttl::TtlRules;
use quorate_wire::Uuid;
use quorate_wire::renewal::{RenewalBatch, RenewalRequest, RenewedKey};

const HOSTS: [usize; 3] = [0, 1, 2];
const KEY: &[u8] = b"dead";
const TTL_MS: u64 = 9_000;
const TTL: Nanos = TTL_MS * MS;

/// The time between two changes of the leader, which is more than the third of a TTL that a new
/// leader must leave.
const TERM: Nanos = 4 * S;

/// The most time that a key may gain from each leader, through late ticks and slow commits.
const LATENESS: Nanos = S;

const QUOTA_BYTES: u64 = 128 << 10;

pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut scenario = Scenario {
        hand_over: HandOver::default(),
        is_embedded: false,
        ttl_rules: TtlRules::default(),
        ..scenario.clone()
    };
    let check = match rng.below(4) {
        0 => check_transfers,
        1 => {
            scenario.ttl_rules.short_ttl_ms_max = TTL_MS / 3;
            check_crashes
        }
        2 => {
            scenario.ttl_rules.short_ttl_ms_max = TTL_MS / 3;
            check_last_renewal
        }
        _ => {
            scenario.log_bytes_max = Some(QUOTA_BYTES);
            check_full_quota
        }
    };
    let settings = ConditionSettings {
        support_level: ConditionSupport::On,
        expiry_start: Some(Offset(0)),
        has_log_version_5: true,
        ..ConditionSettings::default()
    };
    let policy = scenario.log_bytes_max.map(|_| CleanupPolicy {
        cleanup: Cleanup::Compact,
        ..CleanupPolicy::default()
    });
    let backup = backup_file(Some(settings), policy, []);
    let mut site = BootstrapSim::new(scenario, rng, trace);
    restore_quorum(&mut site, 0, &backup, rng)?;
    check(&mut site)
}

/// Only an election that skips an epoch may restart the TTL.
fn check_transfers(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    let written_at = write_key(site)?;
    let (mut leader, mut epoch) = await_leader(site)?;
    let mut deadline = site.now + TTL + TTL / 3 + LATENESS;
    while !site.run_until(TERM, |site| Ok(is_gone(site, KEY)))? {
        check_deadline(site, deadline, "transfers")?;
        let began_at = site.now;
        site.transfer_leadership(leader, (leader + 1) % 3)?;
        let previous_epoch = epoch;
        (leader, epoch) = await_leader(site)?;
        deadline += site.now - began_at;
        if epoch.0 > previous_epoch.0 + 1 {
            deadline = site.now + TTL + TTL / 3 + LATENESS;
        }
    }
    check_not_early(site, written_at)
}

/// A long TTL loses only the time of each election, and that since the last save.
fn check_crashes(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    let written_at = write_key(site)?;
    let mut deadline = site.now + TTL + TTL / 3 + LATENESS;
    while !site.run_until(TERM, |site| Ok(is_gone(site, KEY)))? {
        check_deadline(site, deadline, "crashes")?;
        let began_at = site.now;
        let (leader, _) = await_leader(site)?;
        // A voter that is elected straight after its start would discard the saved ages.
        site.power_off_host(leader);
        await_leader(site)?;
        site.start_host_after_random_delay(leader, MS);
        deadline += site.now - began_at + LATENESS;
    }
    check_not_early(site, written_at)
}

/// A renewal voids the saved age, so the next leader counts no time from before it.
fn check_last_renewal(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    let written_at = write_key(site)?;
    site.run_for(TTL * 2 / 3)?;
    let (leader, _) = await_leader(site)?;
    let renewed_at = site.now;
    let is_renewed = renew_key(site, leader)?;
    site.power_off_host(leader);
    site.run_until(TTL, |site| Ok(is_gone(site, KEY)))?;
    check_not_early(site, if is_renewed { renewed_at } else { written_at })
}

/// Keys that have filled the quota expire, and the log then accepts a new key.
fn check_full_quota(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    let written_at = write_key(site)?;
    let (leader, epoch) = await_leader(site)?;
    site.call_replica(leader, |replica, now| {
        let mut keys = (0_u32..).map(|number| batch(&number.to_be_bytes()));
        keys.find(|batch| replica.append_proposal(now, batch, 1).is_err())
    })?;
    site.run_until(TTL + 2 * LATENESS, |site| Ok(is_gone(site, KEY)))?;
    if !is_gone(site, KEY) && await_leader(site)?.1 == epoch {
        return check_deadline(site, written_at + TTL, "a full quota");
    }
    check_not_early(site, written_at)?;
    let has_room = |site: &BootstrapSim<'_>| {
        let running = site.hosts[leader].node.running_state.as_ref();
        Ok(running.is_some_and(|running| running.member.replica.log_size().percent() < 100))
    };
    let deadline = site.now + 60 * S;
    site.run_until(61 * S, has_room)?;
    check_deadline(site, deadline, "the compaction of a full quota")
}

fn batch(key: &[u8]) -> Vec<u8> {
    let ttl = TTL_MS.to_string();
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key: Some(key),
        headers: &[(TTL_HEADER, Some(ttl.as_bytes()))],
        ..NewRecord::value(0, &[0; 2_000])
    });
    builder.build()
}

/// Commits [`KEY`], and returns when it was appended.
fn write_key(site: &mut BootstrapSim<'_>) -> Result<Nanos, Violation> {
    loop {
        let (leader, _) = await_leader(site)?;
        let written_at = site.now;
        site.call_replica(leader, |replica, now| {
            // A deposed leader refuses, and the loop then tries again.
            let _ = replica.append_proposal(now, &batch(KEY), 1);
        })?;
        let is_committed = |site: &BootstrapSim<'_>| {
            Ok(replicas(site).any(|one| matches!(one.committed_key_offset(KEY), Some(Some(_)))))
        };
        if site.run_until(S, is_committed)? {
            site.await_commit(&HOSTS)?;
            return Ok(written_at);
        }
    }
}

/// Asks `leader` to renew [`KEY`], and returns whether it has confirmed that.
fn renew_key(site: &mut BootstrapSim<'_>, leader: usize) -> Result<bool, Violation> {
    let Some(offset) = replicas(site).find_map(|one| one.committed_key_offset(KEY)?) else {
        return Ok(false);
    };
    let request = RenewalRequest {
        topic: TOPIC.into(),
        topic_id: Uuid(TOPIC_ID),
        partition: 0,
        batch: Some(RenewalBatch {
            linger_ms: 0,
            keys: vec![RenewedKey {
                key: KEY.into(),
                offset,
            }],
        }),
    };
    site.run_iteration(leader, HostEvent::Renewal(Box::new(request)))?;
    site.run_until(S, |site| Ok(site.renewal_response.is_some()))?;
    let response = site.renewal_response.take();
    Ok(
        response
            .is_some_and(|one| one.error_code == ErrorCode::NONE && one.refused_keys.is_empty()),
    )
}

fn replicas<'a>(site: &'a BootstrapSim<'_>) -> impl Iterator<Item = &'a Replica> {
    let running = site.hosts.iter().flat_map(|host| &host.node.running_state);
    running.map(|running| &running.member.replica)
}

fn is_gone(site: &BootstrapSim<'_>, key: &[u8]) -> bool {
    let mut leaders = replicas(site).filter(|one| one.raft().role() == Role::Leader);
    leaders.any(|leader| leader.committed_key_offset(key) == Some(None))
}

/// Waits for a leader that has committed a record, and returns its host and its epoch.
fn await_leader(site: &mut BootstrapSim<'_>) -> Result<(usize, Epoch), Violation> {
    let leader = |site: &BootstrapSim<'_>| {
        let leaders = HOSTS.into_iter().filter_map(|host| {
            let raft = site.raft(host).filter(|raft| raft.role() == Role::Leader)?;
            raft.high_watermark().map(|_| (host, raft.epoch()))
        });
        leaders.max_by_key(|(_, epoch)| *epoch)
    };
    if leader(site).is_none() {
        site.run_until(60 * S, |site| Ok(leader(site).is_some()))?;
    }
    leader(site).ok_or_else(|| Violation::Stuck {
        waited_ms: 60_000,
        what: "a quorum with dead keys has no leader".to_owned(),
    })
}

fn check_deadline(site: &BootstrapSim<'_>, deadline: Nanos, cause: &str) -> Result<(), Violation> {
    if site.now <= deadline {
        return Ok(());
    }
    Err(Violation::Stuck {
        waited_ms: (site.now - deadline) / MS,
        what: format!("a dead key has outlived its bound through {cause}"),
    })
}

fn check_not_early(site: &BootstrapSim<'_>, ttl_start: Nanos) -> Result<(), Violation> {
    if site.now < ttl_start + TTL {
        return Err(Violation::State("a dead key expired early".to_owned()));
    }
    Ok(())
}
