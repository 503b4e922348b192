//! Runs scratch quorums and the floor on the three hosts.
//!
//! Each host has five ports of its own, so that one machine can stand in for several hosts. One is
//! for the floor, and two are for each of the two quorums that can run at once (the *slots*).

use super::agent::{CONNECT_TIMEOUT, Request, connect_to_all, time_round_trip};
use super::remote::RemoteHost;
use super::survey::{HOST_PAIRS, HostTimings, Timing};
use crate::clients::{TOPIC, leader, load};
use crate::measure::{Latencies, Outcome, Plan};
use crate::systems::floor;
use crate::systems::processes::poll_with_pause;
use crate::systems::quorate::{retention_command, start_arguments};
use std::error::Error;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

pub(super) const RETENTION_BYTES: u64 = 256 << 20;
const PORTS_PER_HOST: u16 = 5;
const CLIENT_PORT: u16 = 0;
const PEER_PORT: u16 = 1;
const FLOOR_PORT: u16 = 4;
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Fleet {
    pub(super) hosts: Vec<RemoteHost>,
    base_port: u16,
    settings: Vec<String>,
}

impl Fleet {
    /// Checks that all ports are free, so that no load can reach somebody else's quorum, and that
    /// every machine can connect to them.
    pub(super) fn new(
        hosts: Vec<RemoteHost>,
        base_port: u16,
        settings: &[String],
    ) -> Outcome<Self> {
        let fleet = Self {
            hosts,
            base_port,
            settings: settings.to_vec(),
        };
        let mut all = Vec::new();
        for (index, host) in fleet.hosts.iter().enumerate() {
            let own = Vec::from_iter((0..PORTS_PER_HOST).map(|port| fleet.address(index, port)));
            all.extend(&own);
            host.request(&Request::Listen(own))?;
        }
        connect_to_all(&all).map_err(|error| format!("this machine {error}"))?;
        fleet.broadcast(&Request::Connect(all))?;
        fleet.broadcast(&Request::Listen(Vec::new()))?;
        Ok(fleet)
    }

    fn address(&self, host: usize, port: u16) -> SocketAddr {
        SocketAddr::new(
            self.hosts[host].address,
            self.base_port + host as u16 * PORTS_PER_HOST + port,
        )
    }

    fn broadcast(&self, request: &Request) -> Outcome<()> {
        self.hosts
            .iter()
            .try_for_each(|host| host.request(request).map(drop))
    }

    /// Fails if a host or a voter is gone. Two voters would still commit, but with other figures.
    pub(super) fn check_alive(&self) -> Outcome<()> {
        self.broadcast(&Request::Check)
    }

    /// Returns the failure of a host or a voter, which is the likely cause of `error`, or else
    /// `error` itself.
    pub(super) fn find_root_cause(&self, error: &dyn Error) -> String {
        self.check_alive()
            .err()
            .map_or_else(|| error.to_string(), |cause| cause.to_string())
    }

    /// Measures each disk and each link by itself, while nothing else runs.
    pub(super) fn time_disks_and_links(&self, host_names: [String; 3]) -> Outcome<HostTimings> {
        let time = |host: usize, request| -> Outcome<Timing> {
            Ok(serde_json::from_str(&self.hosts[host].request(&request)?)?)
        };
        let echo = |host: usize| {
            let address = self.address(host, FLOOR_PORT);
            self.hosts[host]
                .request(&Request::Echo(address))
                .map(|_| address)
        };
        let fsync = |host| time(host, Request::TimeFsync);
        let link = |(from, to)| time(from, Request::TimeRoundTrip(echo(to)?));
        Ok(HostTimings {
            host_names,
            fsyncs: [fsync(0)?, fsync(1)?, fsync(2)?],
            round_trips: [
                link(HOST_PAIRS[0])?,
                link(HOST_PAIRS[1])?,
                link(HOST_PAIRS[2])?,
            ],
            client_round_trip: time_round_trip(echo(0)?)?,
        })
    }

    pub(super) fn run_floor(&self, engine: &str, plan: &Plan) -> Outcome<Latencies> {
        let address = |host| self.address(host, FLOOR_PORT);
        for host in [2, 1, 0] {
            let mut arguments = vec![
                format!("--engine={engine}"),
                format!("--listen={}", address(host)),
            ];
            if host == 0 {
                arguments
                    .extend([1, 2].map(|follower| format!("--follower={}", address(follower))));
            }
            self.hosts[host].request(&Request::StartFloor(arguments))?;
        }
        floor::pipelined::run(
            TcpStream::connect_timeout(&address(0), CONNECT_TIMEOUT)?,
            plan,
        )
    }

    pub(super) fn start_quorum(
        &self,
        port_slot: u16,
        setting: Option<&str>,
    ) -> Outcome<ScratchQuorum<'_>> {
        let mut settings = self.settings.clone();
        if let Some(setting) = setting {
            settings.retain(|other| other.split('=').next() != setting.split('=').next());
            settings.push(setting.to_owned());
        }
        let quorum = ScratchQuorum {
            fleet: self,
            port_slot,
            settings,
        };
        (0..self.hosts.len()).try_for_each(|host| quorum.start(host))?;
        self.retry(
            &self.hosts[0],
            &Request::Connect(quorum.addresses(CLIENT_PORT)),
        )?;
        quorum.lead_from_first_host()?;
        quorum.run_quorum_command(&retention_command(RETENTION_BYTES))?;
        // The voters choose their flush method during their first commits.
        quorum.run(&Plan::one_client(0.5))?;
        Ok(quorum)
    }

    /// Repeats a request until it succeeds, unless a voter fails meanwhile.
    fn retry(&self, host: &RemoteHost, request: &Request) -> Outcome<()> {
        let mut outcome = Ok(());
        poll_with_pause(RETRY_TIMEOUT, RETRY_PAUSE, || {
            outcome = host.request(request).map(drop);
            (outcome.is_ok() || self.check_alive().is_err()).then_some(())
        });
        outcome
    }
}

/// A quorum with a voter on each host. Dropping it removes the voters and their data.
pub(super) struct ScratchQuorum<'a> {
    fleet: &'a Fleet,
    port_slot: u16,
    settings: Vec<String>,
}

impl ScratchQuorum<'_> {
    /// Returns the address of each voter for [`CLIENT_PORT`] or [`PEER_PORT`].
    fn addresses(&self, port: u16) -> Vec<SocketAddr> {
        Vec::from([0, 1, 2].map(|host| self.fleet.address(host, 2 * self.port_slot + port)))
    }

    pub(super) fn servers(&self) -> Vec<String> {
        Vec::from_iter(self.addresses(CLIENT_PORT).iter().map(ToString::to_string))
    }

    fn peers(&self) -> Vec<String> {
        Vec::from_iter(self.addresses(PEER_PORT).iter().map(ToString::to_string))
    }

    pub(super) fn start(&self, index: usize) -> Outcome<()> {
        let host = &self.fleet.hosts[index];
        // The ring of a killed voter keeps its listeners open for a moment.
        let listeners = [CLIENT_PORT, PEER_PORT].map(|port| self.addresses(port)[index]);
        self.fleet.retry(host, &Request::Listen(listeners.into()))?;
        host.request(&Request::Listen(Vec::new()))?;
        let id = index as i32 + 1;
        let mut arguments =
            start_arguments(id, &self.servers()[index], &self.peers(), &self.settings);
        // The quorum holds only generated records, and is compared with a floor without TLS.
        arguments.push("--insecure".to_owned());
        let slot = self.port_slot;
        host.request(&Request::StartVoter { slot, arguments })
            .map(drop)
    }

    fn run_quorum_command(&self, words: &str) -> Outcome<()> {
        let peers = self.peers().join(",");
        let line = format!("quorum {words} --bootstrap-controller={peers}");
        let request = Request::Run(line.split(' ').map(str::to_owned).collect());
        self.fleet.retry(&self.fleet.hosts[0], &request)
    }

    pub(super) fn kill(&self, host: usize) -> Outcome<()> {
        self.fleet.hosts[host]
            .request(&Request::KillVoter {
                slot: self.port_slot,
            })
            .map(drop)
    }

    pub(super) fn lead_from_first_host(&self) -> Outcome<()> {
        self.run_quorum_command("transfer --to=1")
    }

    pub(super) fn run(&self, plan: &Plan) -> Outcome<Latencies> {
        self.fleet.check_alive()?;
        if leader::find(&self.servers(), TOPIC)?.voter_index() != 0 {
            self.lead_from_first_host()?;
        }
        load::run_on_servers(&self.servers(), TOPIC, plan)
    }

    pub(super) fn profile(&self, host: usize, seconds: f64) -> Outcome<String> {
        self.fleet.hosts[host].request(&Request::Profile {
            slot: self.port_slot,
            seconds,
        })
    }
}

impl Drop for ScratchQuorum<'_> {
    fn drop(&mut self) {
        for host in &self.fleet.hosts {
            // After a failure, the agent removes everything when it ends.
            let _ = host.request(&Request::RemoveVoter {
                slot: self.port_slot,
            });
        }
    }
}
