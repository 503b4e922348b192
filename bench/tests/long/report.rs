//! Tests `report --redraw` on copies of the published results.

use crate::common::{BENCH, run_ok};
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn a_flat_directory_is_redrawn_into_subdirectories_with_working_links() {
    let published = Path::new(env!("CARGO_MANIFEST_DIR")).join("../perf-reports");
    let out = tempfile::tempdir().unwrap();
    for subdirectory in ["data", "plots"] {
        for file in published.join(subdirectory).read_dir().unwrap().flatten() {
            fs::copy(file.path(), out.path().join(file.file_name())).unwrap();
        }
    }
    let redraw = || {
        let mut command = Command::new(BENCH);
        run_ok(
            command
                .args(["report", "all", "--redraw", "--out"])
                .arg(out.path()),
        );
        let pages = "README comparison performance pipeline kubernetes".split(' ');
        let read = |page| fs::read_to_string(out.path().join(format!("{page}.md"))).unwrap();
        String::from_iter(pages.map(read))
    };
    let pages = redraw();
    assert!(pages.contains("](plots/performance-leader.svg)"));
    assert!(pages.contains("](data/kubernetes-disk-etcd.csv)"));
    for rest in pages.split("](").skip(1) {
        let (link, _) = rest.split_once(')').unwrap();
        if [".csv", ".hlog", ".svg"]
            .iter()
            .any(|end| link.ends_with(end))
        {
            assert!(out.path().join(link).exists(), "{link}");
        }
    }
    assert_eq!(redraw(), pages);
}
