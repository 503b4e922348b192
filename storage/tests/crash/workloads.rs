//! Builds the workloads for a seed and runs the crash checks on each of them.

use super::images::{Budget, Tally, explore};
use super::lost_end;
use super::script::Script;

pub fn seed() -> u64 {
    let given = std::env::var("QUORATE_CRASH_SEED").ok();
    let parse = |text: String| match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    given.map_or(0, |text| {
        parse(text).expect("QUORATE_CRASH_SEED is a number")
    })
}

/// Returns the fixed workloads followed by `chances` random ones.
pub fn scripts(chances: u64) -> Vec<Script> {
    let seed = seed();
    let mut scripts: Vec<_> = [512, 1024, 4096]
        .into_iter()
        .map(|size| Script::equal_sizes(seed, size))
        .collect();
    scripts.push(Script::rolls(seed));
    scripts.push(Script::overtaken(seed));
    scripts.push(Script::crowded(seed));
    scripts.extend([4, 9].map(|blocks| Script::overlapping(seed, blocks)));
    scripts.push(Script::full_disk(seed));
    scripts.extend((0..chances).map(|index| Script::chance(seed + index)));
    scripts
}

pub fn explore_all(scripts: &[Script], budget: &Budget) -> Tally {
    let mut tally = Tally::default();
    for script in scripts {
        if let Err(violation) = explore(script, None, budget, &mut tally) {
            panic!("{violation}");
        }
    }
    println!("seed {:#x}: {tally:?}", seed());
    tally
}

pub fn check_lost_ends(scripts: &[Script], budget: &Budget) {
    for script in scripts {
        let killed = lost_end::lose_ends(script, budget);
        let killed = killed.unwrap_or_else(|violation| panic!("{violation}"));
        let copied = lost_end::bring_back_older_copies(script, budget);
        let copied = copied.unwrap_or_else(|violation| panic!("{violation}"));
        println!(
            "{}: lost ends: {killed:?}, older copies: {copied:?}",
            script.name
        );
        assert!(killed.refused > killed.harmless, "{killed:?}");
    }
}
