//! Runs `readers` briefly. The command itself fails if a reader misses a record.

use crate::common::{BENCH, bench, redraw_page};
use serde_json::Value;
use std::path::Path;

fn run_readers(flags: &[&str]) -> Vec<Value> {
    let short = ["readers", "--seconds=0.2", "--few=2", "--many=6"];
    serde_json::from_value(bench(&[&short, flags].concat())).unwrap()
}

#[test]
fn each_reader_receives_its_records_in_every_case() {
    let blocks = run_readers(&["--systems=quorate", "--rounds=1", "--normal-priority"]);
    let readers = Vec::from_iter(blocks.iter().map(|block| &block["readers"]));
    assert_eq!(readers, [0, 2, 6, 0, 6, 0, 6, 6]);
    for block in &blocks {
        let count = |field: &str| block[field].as_u64().unwrap();
        let is_watch = block["case"] == "watches";
        let records_for_each = if is_watch { 1 } else { count("commits") };
        assert_eq!(count("records"), count("readers") * records_for_each);
        // Only an open loop is sure to have commits on a machine that stalls.
        if let Some(rate) = block["offered_per_s"].as_u64() {
            assert_eq!(count("commits"), rate / 5, "{block}");
            assert!(block["leader_cpu_us"].as_f64() > Some(0.0), "{block}");
            let has_delay = count("readers") > 0 && !is_watch;
            assert_eq!(block["delay_p50_us"].is_number(), has_delay, "{block}");
        }
    }
}

#[test]
fn a_baseline_alternates_with_this_build_and_both_appear_on_the_page() {
    let quorate = Path::new(BENCH).with_file_name("quorate");
    let blocks = run_readers(&[
        "--systems=quorate,baseline",
        &format!("--baseline={}", quorate.display()),
        "--cases=paced-many",
        "--rounds=2",
    ]);
    let systems = Vec::from_iter(blocks.iter().map(|block| &block["system"]));
    assert_eq!(systems, ["baseline", "quorate", "quorate", "baseline"]);

    let page = redraw_page("readers", "blocks", &blocks);
    let ratio = page.lines().find(|line| line.contains("the baseline's"));
    assert!(
        ratio.unwrap().ends_with(") | 1.00 (1.00 to 1.00) |"),
        "{page}"
    );
}
