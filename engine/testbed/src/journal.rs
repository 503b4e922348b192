//! Lets a test that reads or edits segment files wait for the records that only the journal has.

use crate::wait::wait_for;
use quorate_format::JournalImage;
use std::fs;
use std::path::Path;

/// Waits until the running node has put all durable batches of `log_dir` in their place, and has
/// recorded that in the journal.
///
/// # Panics
/// Panics if the directory cannot be listed, or after the harness's timeout.
pub fn wait_for_placement(log_dir: &Path) {
    wait_for("the batches of the journal to reach their place", || {
        let entries = fs::read_dir(log_dir).expect("a log directory").flatten();
        let paths = entries.map(|entry| entry.path());
        let segments = paths.filter(|path| path.extension().is_some_and(|it| it == "log"));
        let active = fs::read(segments.max()?).ok()?;
        is_all_placed(&active).then_some(())
    });
}

fn is_all_placed(segment: &[u8]) -> bool {
    let newest = JournalImage::at_end_of(segment).and_then(|journal| journal.newest_entry());
    newest.is_none_or(|whole| whole.entry.placed_position == whole.entry.mark.end_position)
}
