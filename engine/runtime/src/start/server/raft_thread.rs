//! Builds a node's components on the raft thread, and runs the raft loop with them.
//!
//! This happens on the raft thread because a ring cannot move between threads, and most components
//! need the ring or its waker. The loop itself is in `loops::raft_loop`.

use super::{Node, ServerError, is_restoring, random_u64};
use crate::loops::background::Background;
use crate::loops::history_writer::HistoryFileWriter;
use crate::loops::raft_loop::{Observer, OpenCluster, Parts, RaftLoop, tags};
use crate::loops::raft_service::RaftService;
use crate::machine::cpu_usage::SharedCpuUsage;
use crate::own_problem::LocalProblemReporter;
use crate::process::{Process, StopRequest};
use crate::start::next_start::restartability_checker;
use crate::start::opened::LoadedState;
use crate::start::placement::LoopPlacement;
use quorate_config::meta_properties::FROM_QUORUM;
use quorate_net::peers::directory::Directory;
use quorate_net::peers::{PeerOptions, Peers};
use quorate_net::raft_wire::Identity;
use quorate_observe::admin::inquiry::Respondent;
use quorate_observe::metrics::loops::LoopRegistry;
use quorate_raft::Introduction;
use quorate_replica::client_service::{ClientService, ProducerIds};
use quorate_ring::{Ring, Waker};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

impl Node {
    /// Builds the node's components, and runs the raft loop until the node has stopped. Returns the
    /// reason if a failed or missing state machine stopped it.
    pub(super) fn run_raft_loop(
        mut self,
        opened: LoadedState,
        stop: StopRequest,
        waker: &OnceLock<Waker>,
        respondent: Respondent,
        loops: Arc<LoopRegistry>,
        mut process: impl Process,
    ) -> Result<Option<String>, ServerError> {
        // 1. Open the ring, and start the threads that do blocking work for the loop.
        let mut placement =
            LoopPlacement::from_config(&self.config, self.io_engine, self.flush_method, loops);
        process.reserve_cpus(placement.reserved_cpus());
        let clock = self.clock;
        let now = clock.read();
        let mut ring = placement.open_raft_ring()?;
        let _ = waker.set(ring.waker());
        let problems = self.admin_state.problems.clone();
        let own_problem = LocalProblemReporter::new(problems.clone(), clock, self.config.node_id);
        let cpu_usage = SharedCpuUsage::default();
        let background = self.start_background_threads(&ring, &cpu_usage, own_problem.clone())?;

        // 2. Build the logic, which performs no I/O, and the log writer that it commands.
        let (mut replica, writer, introduction) = self.start_replica(opened, now)?;
        let application =
            (self.state_machine_channels.as_ref()).map(|channels| Arc::clone(&channels.shared));
        let state_machine = self.attach_state_machine(&mut replica)?;
        let log = placement.start_log_writer(
            writer,
            clock,
            &mut ring,
            &background,
            Arc::clone(&self.metrics.log),
            Arc::clone(&self.sync_latency),
        )?;
        let identity = Arc::new(self.identity());
        let mut client_service = self.start_client_service(&identity)?;
        client_service.sync_access_control(now, &mut replica);

        // 3. Prepare the connections from clients, and those from and to peers.
        let mut listeners = self.start_listeners(&placement, &ring, process.open_files_max())?;
        listeners.controllers.track_voters(replica.raft());
        if let Some(application) = application {
            application
                .durable_progress
                .get_or_init(|| Arc::clone(background.durable_progress()));
            application
                .local_problem_reporter
                .get_or_init(|| own_problem);
            application
                .peer_http_pages
                .get_or_init(|| listeners.controllers.http_pages());
            listeners.controllers.admitted_nodes = application.admitted_nodes.clone();
        }
        let peers = self.start_peers(&identity, introduction);

        // 4. Start the reports to the operator and to systemd.
        let observer = self.start_observer(respondent);
        let _pinning_watcher = placement.start_pinning_watcher(clock)?;
        process
            .on_running(Arc::clone(&self.metrics.raft), ring.waker())
            .map_err(ServerError::wrap_io_error(
                "start the thread that reports to systemd",
            ))?;

        // 5. Hand the components to the loop, and run it.
        let history = HistoryFileWriter::start(self.config.topic_dir(), ring.waker()).map_err(
            ServerError::wrap_io_error("start the thread that stores the history"),
        )?;
        let parts = Parts {
            ring,
            clock,
            replica,
            raft_service: RaftService::new(identity, Arc::clone(&self.metrics.replication)),
            client_service,
            controllers: listeners.controllers,
            clients: listeners.clients,
            answers: listeners.response_budget,
            lanes: listeners.client_loops,
            peers,
            log,
            background,
            stop,
            waiter: placement.waiter(0),
            unflushed_bytes_max: self.config.unflushed_bytes_max,
            problems,
            observer,
            open_cluster: self.pending_cluster_id(),
        };
        let raft_loop = self.build_raft_loop(parts, history, cpu_usage);
        placement.register_and_pin_thread(0, clock);
        let result = raft_loop.run_with_state_machine(state_machine);
        listeners.stop_client_loops.store(true, Ordering::Release);
        Ok(result?)
    }

    fn start_background_threads(
        &self,
        ring: &Ring,
        cpu_usage: &SharedCpuUsage,
        own_problem: LocalProblemReporter,
    ) -> Result<Background, ServerError> {
        let guard = &self.node_security;
        Background::spawn(
            self.config.topic_dir(),
            self.voter_ids(),
            Arc::clone(&self.admin_state.background),
            ring.waker(),
            Some(Arc::clone(guard)),
            cpu_usage,
            restartability_checker(self.config.clone(), Arc::clone(guard), own_problem),
        )
        .map_err(ServerError::wrap_io_error("start the background threads"))
    }

    fn start_client_service(&self, identity: &Arc<Identity>) -> Result<ClientService, ServerError> {
        Ok(ClientService::start(
            Arc::clone(identity),
            Directory::new(self.config.node_id, self.client_endpoint()),
            ProducerIds::new(random_u64()?),
            self.client_service_options(),
        ))
    }

    fn start_peers(&self, identity: &Arc<Identity>, introduction: Introduction) -> Peers {
        let options = PeerOptions {
            node_security: Some(Arc::clone(&self.node_security)),
            problem_registry: self.admin_state.problems.clone(),
            traffic_counters: Arc::clone(&self.peer_traffic),
            local_process_identity: Some(introduction),
            should_measure_round_trips: self.config.is_pipeline_adaptive,
        };
        Peers::start(tags::PEERS, Arc::clone(identity), options)
    }

    fn start_observer(&mut self, respondent: Respondent) -> Observer {
        Observer::start(
            Arc::clone(&self.metrics),
            respondent,
            self.config.commit_slow_ms,
            self.admin_state.problems.clone(),
        )
        .with_unflushed_bytes_max(self.config.unflushed_bytes_max)
        .with_status_page(self.status_page.take())
    }

    /// Returns where to store the cluster id, if the node has yet to learn it from its quorum.
    fn pending_cluster_id(&self) -> OpenCluster {
        let is_pending = self.meta_properties.cluster_id == FROM_QUORUM;
        OpenCluster(is_pending.then(|| self.config.log_dir.clone()))
    }

    fn build_raft_loop(
        &self,
        parts: Parts,
        history: HistoryFileWriter,
        cpu_usage: SharedCpuUsage,
    ) -> RaftLoop {
        let config = &self.config;
        let guard = config
            .security
            .is_secured()
            .then(|| Arc::clone(&self.node_security));
        let listed = config
            .bootstrap_needs_all_voters
            .then(|| config.voters.clone());
        RaftLoop::start(parts, Some(history), guard)
            .with_bootstrap_diagnostics(listed, is_restoring(config))
            .with_listener_problem(self.listener_problem())
            .with_speed_measurement(cpu_usage, config.prefers_fastest_leader)
    }
}
