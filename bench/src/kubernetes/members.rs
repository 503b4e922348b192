//! The members that the command starts itself: their resources, a kill, and a replacement.

use super::arguments::{ETCD_SETTINGS, Own, System};
use super::link::{Endpoints, greet, member_id};
use crate::compare::peers::grpc;
use crate::key_calls::Outcome;
use crate::meter::{Meter, number_after};
use crate::processes::{Processes, brought};
use crate::site::Site;
use crate::volumes::disks::Volumes;
use quorate_client::ListenerKind;
use quorate_etcd::api::messages::{Done, Empty, MemberListResponse, RangeRequest};
use quorate_etcd::tls::Files;
use quorate_testbed::PortBlock;
use rustix::process::Signal;
use std::cell::{Cell, RefCell};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PEER_PORT_DISTANCE: u16 = 100;
const POLL: Duration = Duration::from_millis(50);
const ATTEMPT_LIMIT: Duration = Duration::from_secs(10);

/// The run ends before the machine has less memory or disk space left.
const RESERVE_BYTES: f64 = 1e9;

const LIST: &str = "/etcdserverpb.Cluster/MemberList";
const ADD: &str = "/etcdserverpb.Cluster/MemberAdd";
const REMOVE: &str = "/etcdserverpb.Cluster/MemberRemove";
const PROMOTE: &str = "/etcdserverpb.Cluster/MemberPromote";

#[derive(prost::Message)]
struct MemberAdd {
    #[prost(string, repeated, tag = "1")]
    peer_urls: Vec<String>,
    #[prost(bool, tag = "2")]
    is_learner: bool,
}

/// The request of MemberRemove and of MemberPromote.
#[derive(prost::Message)]
struct MemberId {
    #[prost(uint64, tag = "1")]
    id: u64,
}

#[derive(Clone, Copy)]
struct Member {
    /// Its place among the processes.
    number: u16,
    volume: usize,
    /// Where the other members reach it.
    peer: SocketAddr,
}

/// The member that the run kills.
pub(super) struct Lost {
    member: Member,
    id: u64,
}

pub(super) struct Members {
    system: System,
    program: PathBuf,
    flags: Vec<String>,
    site: Site,
    running: RefCell<Vec<Member>>,
    /// The last error of a step that is being repeated.
    pub(super) obstacle: Cell<Option<String>>,
    /// The processes must end before their volumes and ports are released.
    processes: RefCell<Processes>,
    _volumes: Option<Volumes>,
    ports: PortBlock,
}

fn program(own: &Own) -> Outcome<PathBuf> {
    let program = match (&own.program, own.system) {
        (Some(program), _) => program.clone(),
        (None, System::Etcd) => brought(&own.peers_dir, "etcd")?,
        (None, System::QuorateEtcd) => std::env::current_exe()?.with_file_name("quorate-etcd"),
    };
    let advice = "Build it with `cargo build --release -p quorate-etcd`, or correct --program";
    match program.exists() {
        true => Ok(program.canonicalize()?),
        false => Err(format!("{} does not exist. {advice}", program.display()).into()),
    }
}

impl Members {
    pub(super) fn start(own: &Own, quota_bytes: u64) -> Outcome<Self> {
        let program = program(own)?;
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
        let site = volumes.as_ref().map_or_else(Site::default, |volumes| Site {
            volumes: volumes.paths(),
            delay: Duration::from_micros(own.round_trip_us) / 2,
        });
        let members = Self {
            system: own.system,
            program,
            flags,
            site,
            running: RefCell::default(),
            obstacle: Cell::default(),
            processes: RefCell::new(Processes::new(&own.dir, own.system.name())?),
            _volumes: volumes,
            ports: PortBlock::acquire()?,
        };
        let all = (0..own.members).map(|number| members.plan(number, number.into()));
        let all = all.collect::<Outcome<Vec<_>>>()?;
        for member in &all {
            members.launch(*member, &all, "new")?;
        }
        Ok(members)
    }

    fn plan(&self, number: u16, volume: usize) -> Outcome<Member> {
        Ok(Member {
            number,
            volume,
            peer: self.site.distant(self.peer_port(number))?,
        })
    }

    fn peer_port(&self, number: u16) -> u16 {
        self.ports.base() + PEER_PORT_DISTANCE + number
    }

    fn address(&self, member: Member) -> String {
        format!("127.0.0.1:{}", self.ports.base() + member.number)
    }

    fn volume(&self, index: usize) -> PathBuf {
        let processes = self.processes.borrow();
        self.site.dir(index, &processes.directory).to_owned()
    }

    fn data_dir(&self, member: Member) -> PathBuf {
        self.volume(member.volume).join(member.name())
    }

    fn launch(&self, member: Member, all: &[Member], state: &str) -> Outcome<()> {
        let cluster = Vec::from_iter(all.iter().map(|one| one.name() + "=" + &one.peer_url()));
        let client = format!("http://{}", self.address(member));
        let peer = format!("http://127.0.0.1:{}", self.peer_port(member.number));
        let mut command = Command::new(&self.program);
        command.args(["--name", &member.name()]);
        command.arg("--data-dir").arg(self.data_dir(member));
        command.args(["--listen-client-urls", &client]);
        command.args(["--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer]);
        command.args(["--initial-advertise-peer-urls", &member.peer_url()]);
        command.args(["--initial-cluster", &cluster.join(",")]);
        command.args(["--initial-cluster-state", state]);
        command.args(&self.flags);
        self.processes.borrow_mut().start(&member.name(), command)?;
        self.running.borrow_mut().push(member);
        Ok(())
    }

    fn running(&self) -> Vec<Member> {
        self.running.borrow().clone()
    }

    pub(super) fn endpoints(&self) -> Endpoints {
        Endpoints {
            urls: Vec::from_iter(self.running().into_iter().map(|one| self.address(one))),
            tls: Files::default(),
        }
    }

    /// Repeats a step until it succeeds. The run's own limit ends the wait.
    async fn until<T>(&self, step: impl AsyncFn() -> Outcome<T>) -> T {
        loop {
            match timeout(ATTEMPT_LIMIT, step()).await {
                Ok(Ok(result)) => {
                    self.obstacle.set(None);
                    return result;
                }
                Ok(Err(error)) => self.obstacle.set(Some(error.to_string())),
                Err(_) => self.obstacle.set(Some("no response".to_owned())),
            }
            sleep(POLL).await;
        }
    }

    /// The id of a member, if it votes and serves a linearizable read.
    async fn voter_id(&self, member: Member) -> Outcome<u64> {
        let (client, status) = greet(&self.address(member), &Files::default()).await?;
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
        for member in self.running() {
            self.until(async || self.voter_id(member).await).await;
        }
    }

    /// Waits a few seconds at most, until the members have written what a load has left behind.
    pub(super) fn settle(&self) -> Outcome<()> {
        Meter::new(self.processes.borrow().ids(), &self.volume(0))?.wait_until_still()
    }

    /// The bytes that the disks have got, for each member. Not each file system has a device.
    pub(super) fn disk_bytes(&self) -> Option<f64> {
        let members = self.running.borrow().len();
        let of_disk = |index| {
            let usage = Meter::new(Vec::new(), &self.volume(index)).ok()?.read();
            Some(usage.ok()?.disk_bytes)
        };
        let disks = self.site.volumes.len().clamp(1, members);
        Some((0..disks).map(of_disk).sum::<Option<f64>>()? / members as f64)
    }

    /// The resident and the anonymous MiB of the largest member.
    ///
    /// Fails if a member has ended, or if the machine runs out of memory or disk space.
    pub(super) fn inspect(&self) -> Outcome<[f64; 2]> {
        let (processes, mut largest) = (self.processes.borrow(), [0.0_f64; 2]);
        let ids = processes.ids();
        for member in self.running() {
            let status =
                fs::read_to_string(format!("/proc/{}/status", ids[member.number as usize]))?;
            for (largest, name) in largest.iter_mut().zip(["VmRSS:", "RssAnon:"]) {
                let Ok(kib) = number_after(&status, name) else {
                    let log = fs::read_to_string(processes.log(&member.name()))?;
                    let last = log.lines().next_back().unwrap_or("none");
                    let name = member.name();
                    return Err(format!("member {name} has ended. Its last line: {last}").into());
                };
                *largest = largest.max(kib / 1024.0);
            }
        }
        let memory = number_after(&fs::read_to_string("/proc/meminfo")?, "MemAvailable:")? * 1024.0;
        let disk = rustix::fs::statvfs(self.volume(0))?;
        let disk = disk.f_bavail as f64 * disk.f_frsize as f64;
        for (left, name) in [(memory, "memory"), (disk, "disk space")] {
            if left < RESERVE_BYTES {
                return Err(
                    format!("less than 1 GB of {name} is left. Use a smaller store").into(),
                );
            }
        }
        Ok(largest)
    }

    /// The member that leads now.
    pub(super) async fn leader(&self) -> Lost {
        self.until(async || {
            let index = self.endpoints().leader().await.ok_or("no member leads")?;
            let member = self.running()[index];
            let id = self.voter_id(member).await?;
            Ok(Lost { member, id })
        })
        .await
    }

    pub(super) fn kill(&self, lost: &Lost) -> Outcome<()> {
        let number = lost.member.number;
        self.running.borrow_mut().retain(|one| one.number != number);
        Ok(self
            .processes
            .borrow()
            .signal(number.into(), Signal::KILL)?)
    }

    /// Makes room for the new member, which takes the same volume.
    pub(super) async fn erase(&self, lost: &Lost) -> Outcome<()> {
        let dir = self.data_dir(lost.member);
        Ok(tokio::task::spawn_blocking(|| fs::remove_dir_all(dir)).await??)
    }

    /// Starts an empty member, and returns when it votes in place of the lost one and serves reads.
    pub(super) async fn replace(&self, lost: &Lost) -> Outcome<()> {
        let number = self.processes.borrow().ids().len() as u16;
        let new = self.plan(number, lost.member.volume)?;
        let all = [self.running(), vec![new]].concat();
        match self.system {
            System::Etcd => {
                let survivor = self.address(all[0]);
                let id = self
                    .until(async || swap(&survivor, lost.id, new).await)
                    .await;
                self.launch(new, &all, "existing")?;
                self.until(async || promote(&survivor, id).await).await;
            }
            System::QuorateEtcd => {
                self.launch(new, &all, "existing")?;
                self.until(async || self.reassign(&all).await).await;
            }
        }
        self.until(async || self.voter_id(new).await).await;
        Ok(())
    }

    /// As `quorate quorum reassign --wait`, but it fails until the voters have changed.
    async fn reassign(&self, all: &[Member]) -> Outcome<()> {
        let id = |member: &Member| quorate_etcd::start::cluster::node_id(&member.name());
        let ids = Vec::from_iter(all.iter().map(id));
        let peer = [("127.0.0.1".to_owned(), self.peer_port(all[0].number))];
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

impl Member {
    fn name(self) -> String {
        format!("m{}", self.number)
    }

    fn peer_url(self) -> String {
        format!("http://{}", self.peer)
    }
}

/// Removes etcd's member `old`, adds a learner, and returns its id. It can be repeated.
async fn swap(survivor: &str, old: u64, new: Member) -> Outcome<u64> {
    let (connection, peer_urls) = (grpc::connect(survivor).await?, vec![new.peer_url()]);
    loop {
        let list: MemberListResponse = grpc::ask(&connection, LIST, &Empty {}).await?;
        if let Some(added) = list.members.iter().find(|one| one.peer_urls == peer_urls) {
            return Ok(added.id);
        }
        if list.members.iter().any(|one| one.id == old) {
            grpc::ask::<()>(&connection, REMOVE, &MemberId { id: old }).await?;
        }
        let request = MemberAdd {
            peer_urls: peer_urls.clone(),
            is_learner: true,
        };
        grpc::ask::<()>(&connection, ADD, &request).await?;
    }
}

/// etcd refuses this until the learner has caught up.
async fn promote(survivor: &str, id: u64) -> Outcome<()> {
    let connection = grpc::connect(survivor).await?;
    let list: MemberListResponse = grpc::ask(&connection, LIST, &Empty {}).await?;
    match list
        .members
        .iter()
        .any(|one| one.id == id && !one.is_learner)
    {
        true => Ok(()),
        false => grpc::ask(&connection, PROMOTE, &MemberId { id }).await,
    }
}
