//! The systems under comparison, each paired with the client that generates its load.

use super::Arguments;
use crate::clients::{TOPIC, leader, load};
use crate::measure::{Latencies, Outcome, Plan};
use crate::systems::echo::Echo;
use crate::systems::quorate::{Quorum, Setup};
use std::any::Any;
use std::time::Duration;

/// The warm-up time for each client count before measuring. Kafka gets a longer one, because its
/// commits take ten times as long until the JIT compiler has run.
const WARM_UP: Duration = Duration::from_secs(1);
const JAVA_WARM_UP: Duration = Duration::from_secs(10);

/// A function that runs a plan and returns the latencies of the commits started after the warm-up.
type Client = Box<dyn Fn(&Plan) -> Outcome<Latencies>>;

/// A system under test, paired with the client that generates its load.
pub(super) struct Contestant {
    pub(super) name: &'static str,
    pub(super) processes: Vec<u32>,
    pub(super) run: Client,
    /// Whether to skip open-loop loads and all but the first record size for this system.
    pub(super) is_brief: bool,
}

impl Contestant {
    fn warm_up(&self) -> Outcome<()> {
        let duration = match self.name.starts_with("kafka") {
            true => JAVA_WARM_UP,
            false => WARM_UP,
        };
        let plan = Plan::closed(16, duration.as_secs_f64()).without_warm_up();
        (self.run)(&plan)?;
        // A single client exercises different code paths than concurrent clients do.
        (self.run)(&Plan { clients: 1, ..plan })?;
        Ok(())
    }
}

/// All running systems of a comparison.
pub(super) struct Systems {
    /// The systems to measure, with Quorate first.
    pub(super) contestants: Vec<Contestant>,
    #[cfg_attr(
        not(feature = "peers"),
        expect(dead_code, reason = "only librdkafka needs them")
    )]
    pub(super) servers: Vec<String>,
    /// Handles that keep each system's processes alive, keyed by the first word of the system's
    /// name.
    pub(super) others: Vec<(&'static str, Box<dyn Any>)>,
}

impl Systems {
    /// Starts an unpinned quorum, and by default also one that is pinned as in `quorate dev`.
    pub(super) fn start(arguments: &Arguments) -> Outcome<Systems> {
        let setup = Setup::new(arguments.quorate.as_deref(), &arguments.dir);
        let wanted: &[_] = match arguments.unpinned {
            true => &[("quorate", true)],
            false => &[("quorate", false), ("quorate, not pinned", true)],
        };
        let (mut contestants, mut quorums) = (Vec::new(), Vec::new());
        for &(name, is_unpinned) in wanted {
            let quorum = Quorum::start(&Setup {
                is_unpinned,
                ..setup
            })?;
            quorum.wait_until_quiet()?;
            contestants.push(Contestant {
                name,
                processes: quorum.processes().into_iter().map(|(_, id)| id).collect(),
                run: ring_client(quorum.servers(), TOPIC),
                is_brief: !quorums.is_empty(),
            });
            quorums.push(quorum);
        }
        Ok(Systems {
            contestants,
            servers: quorums[0].servers(),
            others: vec![("quorate", Box::new(quorums))],
        })
    }

    /// Runs a warm-up load on every system.
    pub(super) fn warm_up(&self) -> Outcome<()> {
        for one in &self.contestants {
            one.warm_up()
                .map_err(|error| format!("{}: {error}", one.name))?;
        }
        Ok(())
    }

    pub(super) fn add_echo(&mut self) -> Outcome<()> {
        let echo = Echo::start()?;
        let leader = echo.leader();
        self.contestants.push(Contestant {
            name: "echo",
            processes: vec![echo.process()],
            run: Box::new(move |plan| load::run(&leader, plan)),
            is_brief: true,
        });
        self.others.push(("echo", Box::new(echo)));
        Ok(())
    }
}

/// Returns a client that finds the current leader of `topic` and runs the `commit` load generator
/// against it.
pub(super) fn ring_client(servers: Vec<String>, topic: &'static str) -> Client {
    Box::new(move |plan| load::run(&leader::find(&servers, topic)?, plan))
}
