//! Starts, monitors, kills and replaces the members of a cluster that the benchmark runs itself.

use super::arguments::{ClusterArguments, ETCD_SETTINGS, System};
use crate::clients::etcd_link::{Endpoints, connect_with_status, member_id};
use crate::clients::grpc;
use crate::measure::Outcome;
use crate::measure::meter::{Meter, memory_bytes, parse_field, wait_until_idle};
use crate::systems::Cluster;
use crate::systems::disks::Volumes;
use crate::systems::etcd::{self, Member};
use crate::systems::processes::Processes;
use crate::systems::site::Site;
use quorate_client::ListenerKind;
use quorate_etcd::api::messages::{
    Done, Empty, MemberAddRequest, MemberListResponse, MemberRequest, RangeRequest,
};
use quorate_etcd::tls::Files;
use rustix::process::Signal;
use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const RETRY_PAUSE: Duration = Duration::from_millis(50);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The minimum free memory and free disk space. The run aborts if either falls below this.
const FREE_BYTES_MIN: f64 = 1e9;

/// The member that the run kills.
pub(super) struct KilledMember {
    member: Member,
    id: u64,
}

pub(super) struct Members {
    system: System,
    program: PathBuf,
    flags: Vec<String>,
    site: Site,
    live_members: RefCell<Vec<Member>>,
    /// The last error of the operation being retried, reported if the run times out.
    pub(super) last_error: Cell<Option<String>>,
    /// The member processes. They are declared before the volumes so that they are dropped first.
    processes: RefCell<Processes>,
    _volumes: Option<Volumes>,
}

impl Members {
    pub(super) fn start(own: &ClusterArguments, quota_bytes: u64) -> Outcome<Self> {
        let program = match &own.program {
            Some(path) => path
                .canonicalize()
                .map_err(|error| format!("--program {}: {error}", path.display()))?,
            None => etcd::binary_path(own.system.name(), &own.peers_dir)?,
        };
        let mut flags = vec![
            format!("--quota-backend-bytes={quota_bytes}"),
            "--watch-progress-notify-interval=5s".to_owned(),
            "--log-level=error".to_owned(),
        ];
        if own.system == System::Etcd {
            flags.extend(ETCD_SETTINGS.map(|(flag, _)| flag.to_owned()));
        }
        flags.extend_from_slice(&own.member_flag);
        let volumes = own.on_volumes.then(|| Volumes::new(&own.volumes, &own.dir));
        let volumes = volumes.transpose()?;
        let site = match &volumes {
            Some(volumes) => volumes.site(&own.dir, own.round_trip_us),
            None => Site::shared_disk(&own.dir),
        };
        let members = Self {
            system: own.system,
            program,
            flags,
            site,
            live_members: RefCell::default(),
            last_error: Cell::default(),
            processes: RefCell::new(Processes::new(&own.dir)?),
            _volumes: volumes,
        };
        let all = (0..own.members).map(|number| members.new_member(number, number.into()));
        let all = all.collect::<Outcome<Vec<_>>>()?;
        for member in &all {
            members.launch(*member, &all, "new")?;
        }
        Ok(members)
    }

    fn new_member(&self, number: u16, volume: usize) -> Outcome<Member> {
        Member::new(&self.processes.borrow(), &self.site, number, volume)
    }

    fn volume_dir(&self, index: usize) -> PathBuf {
        let processes = self.processes.borrow();
        self.site.node_dir(index, processes.directory()).to_owned()
    }

    fn data_dir(&self, member: Member) -> PathBuf {
        member.data_dir(&self.processes.borrow(), &self.site)
    }

    fn launch(&self, member: Member, all: &[Member], state: &str) -> Outcome<()> {
        let mut command = member.command(&self.program, all, &self.data_dir(member));
        command.args(["--initial-cluster-state", state]);
        command.args(&self.flags);
        self.processes.borrow_mut().start(command)?;
        self.live_members.borrow_mut().push(member);
        Ok(())
    }

    fn live_members(&self) -> Vec<Member> {
        self.live_members.borrow().clone()
    }

    pub(super) fn endpoints(&self) -> Endpoints {
        Endpoints {
            urls: Vec::from_iter(self.live_members().into_iter().map(Member::address)),
            tls: Files::default(),
        }
    }

    /// Retries `step` until it succeeds. Only the run's overall time limit bounds the wait.
    async fn retry<T>(&self, step: impl AsyncFn() -> Outcome<T>) -> T {
        loop {
            match timeout(ATTEMPT_TIMEOUT, step()).await {
                Ok(Ok(result)) => {
                    self.last_error.set(None);
                    return result;
                }
                Ok(Err(error)) => self.last_error.set(Some(error.to_string())),
                Err(_) => self.last_error.set(Some("no response".to_owned())),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns the ID of `member`, or an error if it is still a learner or cannot serve a
    /// linearizable read.
    async fn voter_id(&self, member: Member) -> Outcome<u64> {
        let (client, status) = connect_with_status(&member.address(), &Files::default()).await?;
        if status.is_learner {
            return Err(format!("{} is still a learner", member.name()).into());
        }
        let read = RangeRequest {
            key: "health".into(),
            ..RangeRequest::default()
        };
        client.call::<Done>("KV/Range", &read).await?;
        Ok(member_id(&status))
    }

    pub(super) async fn wait_until_ready(&self) {
        for member in self.live_members() {
            self.retry(async || self.voter_id(member).await).await;
        }
    }

    /// Waits up to a few seconds for the members to finish their background writes.
    pub(super) fn wait_until_idle(&self) -> Outcome<()> {
        wait_until_idle(&self.processes.borrow().process_ids())
    }

    /// Returns the average bytes written to disk per member, or `None` if the file system has no
    /// block device statistics.
    pub(super) fn disk_bytes_written(&self) -> Option<f64> {
        let members = self.live_members.borrow().len();
        let of_disk = |index| {
            let usage = Meter::new(Vec::new(), &self.volume_dir(index)).ok()?.read();
            Some(usage.ok()?.disk_bytes)
        };
        let disks = self.site.volumes.len().clamp(1, members);
        Some((0..disks).map(of_disk).sum::<Option<f64>>()? / members as f64)
    }

    /// Returns the file name of the first member's newest snapshot, which is empty if it has none.
    pub(super) fn newest_snapshot(&self) -> OsString {
        let (dir, extension) = match self.system {
            System::QuorateEtcd => ("member/wal/__cluster_metadata-0", "checkpoint"),
            System::Etcd => ("member/snap", "snap"),
        };
        let entries = self
            .data_dir(self.live_members()[0])
            .join(dir)
            .read_dir()
            .into_iter()
            .flatten()
            .flatten();
        let snapshots =
            entries.filter(|entry| entry.path().extension() == Some(extension.as_ref()));
        snapshots
            .map(|entry| entry.file_name())
            .max()
            .unwrap_or_default()
    }

    /// Returns the largest resident and anonymous memory sizes among the members, in MiB.
    ///
    /// Fails if a member has exited, or if the machine is running out of memory or disk space.
    pub(super) fn check_resources(&self) -> Outcome<[f64; 2]> {
        let processes = self.processes.borrow();
        let mut largest = [0.0_f64; 2];
        let ids = processes.process_ids();
        for member in self.live_members() {
            let process = ids[member.number as usize];
            for (largest, name) in largest.iter_mut().zip(["VmRSS:", "RssAnon:"]) {
                let Ok(bytes) = memory_bytes(process, name) else {
                    return processes
                        .cluster
                        .fail(&format!("member {} has ended", member.name()));
                };
                *largest = largest.max(bytes / f64::from(1 << 20));
            }
        }
        let memory = parse_field(&fs::read_to_string("/proc/meminfo")?, "MemAvailable:")? * 1024.0;
        let disk = rustix::fs::statvfs(self.volume_dir(0))?;
        let disk = disk.f_bavail as f64 * disk.f_frsize as f64;
        for (left, name) in [(memory, "memory"), (disk, "disk space")] {
            if left < FREE_BYTES_MIN {
                return Err(
                    format!("less than 1 GB of {name} is left. Use a smaller store").into(),
                );
            }
        }
        Ok(largest)
    }

    /// Waits for a leader and returns it as the member to kill.
    pub(super) async fn leader(&self) -> KilledMember {
        self.retry(async || {
            let index = self
                .endpoints()
                .find_leader()
                .await
                .ok_or("no member leads")?;
            let member = self.live_members()[index];
            let id = self.voter_id(member).await?;
            Ok(KilledMember { member, id })
        })
        .await
    }

    pub(super) fn kill(&self, lost: &KilledMember) -> Outcome<()> {
        let number = lost.member.number;
        self.live_members
            .borrow_mut()
            .retain(|one| one.number != number);
        let processes = self.processes.borrow();
        processes.cluster.signal(number.into(), Signal::KILL)
    }

    /// Deletes the killed member's data, to free its volume for the replacement.
    pub(super) async fn delete_data(&self, lost: &KilledMember) -> Outcome<()> {
        let dir = self.data_dir(lost.member);
        Ok(tokio::task::spawn_blocking(|| fs::remove_dir_all(dir)).await??)
    }

    /// Replaces the killed member with an empty one, and waits until the new member is a voter and
    /// serves reads.
    pub(super) async fn replace(&self, lost: &KilledMember) -> Outcome<()> {
        let number = self.processes.borrow().process_ids().len() as u16;
        let new = self.new_member(number, lost.member.volume)?;
        let all = [self.live_members(), vec![new]].concat();
        match self.system {
            System::Etcd => {
                let survivor = all[0].address();
                let id = self
                    .retry(async || replace_with_learner(&survivor, lost.id, new).await)
                    .await;
                self.launch(new, &all, "existing")?;
                self.retry(async || promote(&survivor, id).await).await;
            }
            System::QuorateEtcd => {
                self.launch(new, &all, "existing")?;
                self.retry(async || self.reassign_voters(&all).await).await;
            }
        }
        self.retry(async || self.voter_id(new).await).await;
        Ok(())
    }

    /// Requests that `all` become the voters. Returns an error until the reassignment has
    /// completed, so that the caller can poll it.
    async fn reassign_voters(&self, all: &[Member]) -> Outcome<()> {
        let id = |member: &Member| quorate_etcd::state::ids::node_id(&member.name());
        let ids = Vec::from_iter(all.iter().map(id));
        let peer = [("127.0.0.1".to_owned(), all[0].peer_port)];
        let mut client = quorate_client::Client::connect(&peer, ListenerKind::Controller).await?;
        let info = client.quorum_info().await?;
        if info.target_voters.is_empty() {
            if info.voters.iter().all(|voter| ids.contains(&voter.id)) {
                return Ok(());
            }
            client.reassign_voters(Some(&ids)).await?;
        }
        Err("the new member has not caught up".into())
    }
}

/// Removes the etcd member `old`, adds `new` as a learner, and returns the learner's ID. Safe to
/// retry.
async fn replace_with_learner(survivor: &str, old: u64, new: Member) -> Outcome<u64> {
    let connection = grpc::connect(survivor).await?;
    let peer_urls = vec![new.peer_url()];
    loop {
        let list: MemberListResponse = connection.call("Cluster/MemberList", &Empty {}).await?;
        if let Some(added) = list.members.iter().find(|one| one.peer_urls == peer_urls) {
            return Ok(added.id);
        }
        if list.members.iter().any(|one| one.id == old) {
            connection
                .call::<Done>("Cluster/MemberRemove", &member_request(old))
                .await?;
        }
        let request = MemberAddRequest {
            peer_urls: peer_urls.clone(),
            is_learner: true,
        };
        connection
            .call::<Done>("Cluster/MemberAdd", &request)
            .await?;
    }
}

/// Promotes an etcd learner to a voter. Fails until the learner has caught up.
async fn promote(survivor: &str, id: u64) -> Outcome<()> {
    let connection = grpc::connect(survivor).await?;
    let list: MemberListResponse = connection.call("Cluster/MemberList", &Empty {}).await?;
    if !list
        .members
        .iter()
        .any(|one| one.id == id && !one.is_learner)
    {
        connection
            .call::<Done>("Cluster/MemberPromote", &member_request(id))
            .await?;
    }
    Ok(())
}

fn member_request(id: u64) -> MemberRequest {
    MemberRequest {
        id,
        ..MemberRequest::default()
    }
}
