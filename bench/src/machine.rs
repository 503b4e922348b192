//! Describes the machine on which a measurement runs.

use quorate_engine::start::flush_probe::device_of;
use quorate_storage::check_data_dir;
use std::error::Error;
use std::fs;
use std::path::Path;

/// Describes the CPU, memory and kernel, and the disk that holds `dir`.
pub(crate) fn describe(dir: &Path) -> Result<String, Box<dyn Error>> {
    let device = device_of(dir)?;
    let queue = |name: &str| {
        let path = format!("/sys/dev/block/{device}/queue/{name}");
        // A partition has the queue of its disk.
        let of_disk = format!("/sys/dev/block/{device}/../queue/{name}");
        read(&path)
            .or_else(|| read(&of_disk))
            .unwrap_or("unknown".into())
    };
    let name = fs::canonicalize(format!("/sys/dev/block/{device}")).unwrap_or_default();
    let name = name.file_name().unwrap_or_default().display();
    let journal = match read(&format!("/sys/fs/ext4/{name}/journal_task")).as_deref() {
        Some("<none>") => " without a journal",
        Some(_) => " with a journal",
        None => "",
    };
    Ok(format!(
        "{} CPUs ({}), {} GiB, Linux {}; {}{journal}, write cache {}, FUA {}, scheduler {}",
        std::thread::available_parallelism()?.get(),
        processor(),
        memory_gib().unwrap_or_default(),
        read("/proc/sys/kernel/osrelease").unwrap_or("unknown".into()),
        check_data_dir(dir).map_or("an unsupported file system".into(), |found| found
            .fs_kind
            .to_string()),
        queue("write_cache"),
        queue("fua"),
        queue("scheduler"),
    ))
}

/// Describes the CPU, including family, model and stepping because one name can cover several
/// generations.
fn processor() -> String {
    let field = |name| field("/proc/cpuinfo", name).unwrap_or("unknown".into());
    format!(
        "{}, family {} model {} stepping {}",
        field("model name"),
        field("cpu family"),
        field("model"),
        field("stepping")
    )
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path)
        .ok()
        .map(|text| text.trim().to_owned())
}

/// Returns the first value of `key` in a file of `key : value` lines.
fn field(path: &str, key: &str) -> Option<String> {
    let text = read(path)?;
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.find(|(name, _)| name.trim() == key)?;
    Some(value.trim().to_owned())
}

fn memory_gib() -> Option<u64> {
    let total = field("/proc/meminfo", "MemTotal")?;
    let kib: u64 = total.split_whitespace().next()?.parse().ok()?;
    Some(kib.div_ceil(1 << 20))
}
