//! Describes the machine on which a measurement runs.

use super::Outcome;
use super::meter::parse_field;
use quorate_ring::{Engine, Ring, RingConfig};
use quorate_runtime::machine::write_cache::device_number;
use quorate_storage::check_data_dir;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// Returns the I/O engine that a node would choose on this machine.
pub(crate) fn io_engine() -> Engine {
    static ENGINE: LazyLock<Engine> = LazyLock::new(|| RingConfig::available().engine);
    *ENGINE
}

/// Creates a ring of that engine with room for `entries` submissions.
pub(crate) fn new_ring(entries: u32) -> Outcome<Ring> {
    let mut config = RingConfig::available();
    config.entries = entries;
    Ok(Ring::new(&config)?)
}

pub(crate) fn has_uring() -> bool {
    io_engine() == Engine::Uring
}

/// Lets this process and its children open as many files and sockets as the system permits.
pub(crate) fn raise_open_files_limit() -> Outcome<()> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    Ok(setrlimit(Resource::Nofile, files)?)
}

/// Describes the CPU, memory and kernel, and the disk that holds `dir`.
pub(crate) fn describe(dir: &Path) -> Outcome<String> {
    let device = device_number(dir)?;
    let queue = |name: &str| {
        let path = format!("/sys/dev/block/{device}/queue/{name}");
        // A partition has the queue of its disk.
        let of_disk = format!("/sys/dev/block/{device}/../queue/{name}");
        read_trimmed(&path)
            .or_else(|| read_trimmed(&of_disk))
            .unwrap_or("unknown".into())
    };
    let name = fs::canonicalize(format!("/sys/dev/block/{device}")).unwrap_or_default();
    let name = name.file_name().unwrap_or_default().display();
    let journal = match read_trimmed(&format!("/sys/fs/ext4/{name}/journal_task")).as_deref() {
        Some("<none>") => " without a journal",
        Some(_) => " with a journal",
        None => "",
    };
    Ok(format!(
        "{} CPUs ({}), {} GiB, Linux {}; {}{journal}, write cache {}, FUA {}, scheduler {}",
        std::thread::available_parallelism()?.get(),
        describe_cpu(&read_trimmed("/proc/cpuinfo").unwrap_or_default()),
        memory_gib().unwrap_or_default(),
        read_trimmed("/proc/sys/kernel/osrelease").unwrap_or("unknown".into()),
        check_data_dir(dir).map_or("an unsupported file system".into(), |found| found
            .fs_kind
            .to_string()),
        queue("write_cache"),
        queue("fua"),
        queue("scheduler"),
    ))
}

/// Describes the CPU with its numeric ids, because one name can cover several generations. Linux
/// reports only such ids on arm64.
fn describe_cpu(cpuinfo: &str) -> String {
    let value = |name| cpuinfo_field(cpuinfo, name).unwrap_or("unknown");
    if let Some(part) = cpuinfo_field(cpuinfo, "CPU part") {
        return format!(
            "Arm, implementer {} part {part} variant {} revision {}",
            value("CPU implementer"),
            value("CPU variant"),
            value("CPU revision")
        );
    }
    format!(
        "{}, family {} model {} stepping {}",
        value("model name"),
        value("cpu family"),
        value("model"),
        value("stepping")
    )
}

fn read_trimmed(path: &str) -> Option<String> {
    fs::read_to_string(path)
        .ok()
        .map(|text| text.trim().to_owned())
}

/// Returns the first value of `key` in a text of `key : value` lines.
fn cpuinfo_field<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.find(|(name, _)| name.trim() == key)?;
    Some(value.trim())
}

fn memory_gib() -> Option<u64> {
    let kib = parse_field(&read_trimmed("/proc/meminfo")?, "MemTotal:").ok()?;
    Some((kib as u64).div_ceil(1 << 20))
}

/// Returns the date in UTC, such as `2027-01-08`.
pub(crate) fn today() -> String {
    jiff::Timestamp::now().strftime("%F").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_processor_is_described_by_the_fields_of_its_architecture() {
        let x86 = "cpu family\t: 6\nmodel\t\t: 85\nmodel name\t: Xeon\nstepping\t: 7\n";
        assert_eq!(describe_cpu(x86), "Xeon, family 6 model 85 stepping 7");
        let arm = "CPU implementer\t: 0x41\nCPU variant\t: 0x3\nCPU part\t: 0xd0c\n\
                   CPU revision\t: 1\n";
        assert_eq!(
            describe_cpu(arm),
            "Arm, implementer 0x41 part 0xd0c variant 0x3 revision 1"
        );
    }
}
