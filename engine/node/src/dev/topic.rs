//! Renames the topic of a stopped quorum, whose name is part of each log directory's name.

use super::DevError;
use quorate_config::ServerConfig;
use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Returns the topic of the log in the data directory `dir`, if that has exactly one log.
#[must_use]
pub fn stored_topic(dir: &Path) -> Option<String> {
    let mut topics = fs::read_dir(dir).ok()?.flatten().filter_map(|entry| {
        let name = entry.file_name();
        let topic = name.to_str()?.strip_suffix("-0")?;
        let is_log = entry.path().join("partition.metadata").exists();
        is_log.then(|| topic.to_owned())
    });
    topics.next().filter(|_| topics.next().is_none())
}

/// Moves each voter's log to the topic in its configuration. A repeated call completes an
/// interrupted one.
pub(super) fn rename_logs(voters: &[ServerConfig]) -> Result<(), DevError> {
    if let Some([one, other]) = voters
        .array_windows()
        .find(|[a, b]| a.topic_name != b.topic_name)
    {
        let reason = format!(
            "its topic is {}, but that of {} is {}. Give all voters the same quorum.topic.name",
            one.topic_name,
            other.path.display(),
            other.topic_name
        );
        return Err(DevError::io("use", &one.path)(io::Error::other(reason)));
    }
    for config in voters.iter().filter(|config| !config.topic_dir().exists()) {
        if let Some(stored) = stored_topic(&config.log_dir) {
            let old = config.log_dir.join(format!("{stored}-0"));
            fs::rename(&old, config.topic_dir())
                .and_then(|()| File::open(&config.log_dir)?.sync_all())
                .map_err(DevError::io("rename", old))?;
        }
    }
    Ok(())
}
