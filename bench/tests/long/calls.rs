//! Runs `calls` briefly. The command itself fails if a call returns a wrong number of keys.

use crate::common::bench;

#[test]
fn each_call_is_measured_on_both_stores_and_its_reference_exists() {
    let flags = ["--interfaces=commands,client", "--keys=20000"];
    let rows = bench(&[&["calls", "--seconds=0.01"], &flags[..]].concat());
    let rows = rows.as_array().unwrap();
    let (small, large) = rows.split_at(rows.len() / 2);
    for (small, large) in small.iter().zip(large) {
        assert_eq!(small["call"], large["call"]);
        assert_eq!([&small["keys"], &large["keys"]], [200, 20_000]);
        let reference = large["reference"].as_object();
        for name in reference.iter().flat_map(|it| it.values()) {
            assert!(rows.iter().any(|row| row["call"] == *name), "{name}");
        }
    }
    let list = (large.iter()).find(|row| row["call"] == "client: one list, written in order");
    for figure in ["read_bytes", "sent_bytes"] {
        assert!(list.unwrap()[figure].as_f64() > Some(2e6), "{list:?}");
    }
}
