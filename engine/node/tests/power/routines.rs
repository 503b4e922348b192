//! Ordinary kills, pauses, power cuts and moves under load, none of which makes a node a clone.
//!
//! `ROUNDS` sets the number of faults. Each kind hits one voter and then all of them, in turn.

use crate::common::{TestResult, read_all};
use crate::harness::Trial;
use crate::power::setup::Setup;
use crate::power::writers::{Writers, lost};
use quorate_testbed::Voters;
use std::time::Duration;

const ALL_VOTERS: [i32; 3] = [1, 2, 3];

pub fn all() -> Vec<Trial> {
    let name = "no_ordinary_fault_makes_a_node_a_clone";
    vec![Setup::all()[0].trial(module_path!(), name, no_ordinary_fault_makes_a_node_a_clone)]
}

fn no_ordinary_fault_makes_a_node_a_clone(setup: Setup) -> TestResult {
    let rounds: u32 = std::env::var("ROUNDS").map_or(Ok(4), |rounds| rounds.parse())?;
    let mut quorum = setup.start(3, "internal.metadata.log.segment.bytes=1048576")?;
    let mut rng = fastrand::Rng::with_seed(rounds.into());
    let mut acks = Vec::new();
    for round in 0..rounds {
        let writers = Writers::start(&quorum.voters);
        writers.wait_for_acks(10);
        let one = [rng.i32(1..=3)];
        let victims: &[i32] = if round % 8 < 4 { &one } else { &ALL_VOTERS };
        if round % 4 == 0 {
            victims.iter().try_for_each(|id| quorum.voters.pause(*id))?;
            // The length is the input: some pauses cause an election.
            std::thread::sleep(Duration::from_millis(rng.u64(..1_000)));
            victims
                .iter()
                .try_for_each(|id| quorum.voters.resume(*id))?;
        } else {
            quorum.voters.kill_all(victims)?;
            for &id in victims {
                if round % 4 == 2 {
                    quorum.disk(id).cut_power(|| rng.bool());
                    quorum.disk(id).power_on()?;
                } else if round % 4 == 3 {
                    move_to(&mut quorum.voters, id, 2 + round / 4 % 3)?;
                }
            }
            victims.iter().try_for_each(|id| quorum.voters.start(*id))?;
        }
        writers.wait_for_acks(10);
        acks.extend(writers.acks());
        // The disks are small, so the load pauses while the voters are checked.
        drop(writers);
        for id in ALL_VOTERS {
            quorum.voters.wait_until_caught_up(id)?;
        }
    }
    for id in ALL_VOTERS {
        let log = quorum.voters.log(id);
        assert!(!log.contains("as a clone") && !log.contains("copies of data"));
    }
    assert_eq!(lost(acks, &read_all(&quorum.voters.bootstrap())).len(), 0);
    Ok(())
}

/// Gives a stopped voter another loopback address, which each voter reads at its next start.
fn move_to(voters: &mut Voters, id: i32, host: u32) -> TestResult {
    let client = voters.address(id);
    let peer = format!("127.0.0.{host}:{}", voters.port(id) + 100);
    voters.set(
        id,
        &format!("listeners=CLIENT://{client},CONTROLLER://{peer}"),
    )?;
    let listed = ALL_VOTERS.map(|id| format!("{id}@{}", voters.peer_address(id)));
    for id in ALL_VOTERS {
        voters.set(
            id,
            &format!("controller.quorum.voters={}", listed.join(",")),
        )?;
    }
    Ok(())
}
