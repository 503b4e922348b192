//! The combinations of file system, I/O engine, event loops and flush method that the tests cover.

use crate::common::{TestResult, fault_voters};
use crate::harness::{HostRequirement, IO_URING, Trial, trial};
use quorate_storage::disk_io::FlushMethod;
use quorate_testbed::{DiskModel, DiskSpeed, FileSystem, ModelDisk, Voters};
use std::fmt;
use std::path::Path;
use std::time::Duration;

#[derive(Clone, Copy)]
pub struct Setup {
    pub file_system: FileSystem,
    pub engine: &'static str,
    pub cores: &'static str,
    pub method: &'static str,
}

/// A quorum in which each voter has its own modelled disk.
pub struct Quorum {
    /// The nodes, which are declared first so that they are dropped before their disks.
    pub voters: Voters,
    disks: Vec<ModelDisk>,
}

impl Quorum {
    pub fn disk(&mut self, id: i32) -> &mut ModelDisk {
        &mut self.disks[id as usize - 1]
    }
}

impl Setup {
    pub fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for file_system in [FileSystem::Ext4, FileSystem::Xfs] {
            for engine in ["uring", "threads"] {
                for cores in ["fused", "split"] {
                    for method in FlushMethod::DISTINCT.map(FlushMethod::name) {
                        all.push(Self {
                            file_system,
                            engine,
                            cores,
                            method,
                        });
                    }
                }
            }
        }
        all
    }

    /// Creates a trial that runs `test` with this setup, and appends the setup to the trial's name.
    pub fn trial(self, module: &str, name: &str, test: fn(Self) -> TestResult) -> Trial {
        let need: HostRequirement = match self.engine {
            "uring" => || IO_URING().and(ModelDisk::check_machine()),
            _ => ModelDisk::check_machine,
        };
        trial(module, &format!("{name}::{self}"), need, move || {
            test(self).expect("a test that fails panics");
        })
    }

    pub fn start(self, count: u16, settings: &str) -> TestResult<Quorum> {
        let model = DiskModel {
            bytes: 320 << 20,
            file_system: self.file_system,
            has_write_cache: true,
            // With slow flushes, most cuts fall between a write and the end of its flush.
            speed: DiskSpeed {
                request: Duration::from_micros(100),
                flush: Duration::from_millis(2),
                ..DiskSpeed::UNLIMITED
            },
        };
        let mut builder = fault_voters(count)
            .setting(format!("io.engine={}", self.engine))
            .setting(format!("quorate.cores={}", self.cores))
            .setting(format!("log.flush.method={}", self.method))
            .setting(settings);
        let mut disks = Vec::new();
        for id in 1..=count {
            let disk = ModelDisk::new(Path::new(env!("CARGO_TARGET_TMPDIR")), model)?;
            builder = builder.data_dir(id.into(), &disk.path().join("data"));
            disks.push(disk);
        }
        let voters = builder.start()?;
        Ok(Quorum { voters, disks })
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file_system = format!("{:?}", self.file_system).to_lowercase();
        write!(
            f,
            "{file_system}_{}_{}_{}",
            self.engine, self.cores, self.method
        )
    }
}
