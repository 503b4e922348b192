//! Paths and functions that are kept only for compatibility with release 0.2.0.

use crate::admin::inquiry::Respondent;
use crate::metrics::Metrics;
use crate::observer::Observer;
use quorate_problems::Problems;
use quorate_replica::{Now, replica::Replica};
use std::sync::Arc;

#[doc(hidden)]
pub use quorate_terminal::progress;

#[doc(hidden)]
pub mod logging {
    pub use quorate_problems::throttle::Throttle;
    pub use quorate_terminal::logging::*;
}

#[allow(missing_docs)] // the re-exports are doc(hidden)
pub(crate) mod admin_start {
    use crate::admin::{Admin, Pages};
    use crate::metrics::LogQueue;
    use quorate_net::peers::Traffic;
    use quorate_terminal::logging::{dropped_lines, waiting_lines};
    use std::io;
    use std::net::TcpListener;
    use std::sync::Arc;

    pub fn start(listener: TcpListener, admin: Admin) -> io::Result<()> {
        start_on(vec![listener], admin, Arc::default())
    }

    pub fn start_on(
        sockets: Vec<TcpListener>,
        admin: Admin,
        traffic: Arc<Traffic>,
    ) -> io::Result<()> {
        let log_queue = || LogQueue {
            waiting: waiting_lines(),
            dropped: dropped_lines(),
        };
        let pages = Pages::new(
            admin,
            traffic,
            Arc::default(),
            Default::default(),
            log_queue,
        );
        let serve = pages.serve(sockets, || false)?;
        std::thread::Builder::new()
            .name("admin".into())
            .spawn(serve)
            .map(drop)
    }
}

impl quorate_net::SetGauges for crate::metrics::SetMetrics {
    fn take_over(&self, set: &quorate_net::connection_set::ConnectionSet) {
        self.publish_set(set);
    }
}

#[doc(hidden)]
impl Observer {
    /// Sends the node's status to the admin listener if a request is pending.
    pub fn maybe_answer(&mut self, now: Now, replica: &Replica, is_stopping: bool) {
        self.maybe_answer_with(now, replica, is_stopping, |_| None);
    }

    #[must_use]
    pub fn new(metrics: Arc<Metrics>, respondent: Respondent, commit_slow_ms: u64) -> Self {
        Self::start(metrics, respondent, commit_slow_ms, Problems::default())
    }

    pub fn report_to(&mut self, problems: Problems) {
        self.replace_problems(problems);
    }
}
