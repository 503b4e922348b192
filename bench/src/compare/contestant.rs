//! Who takes part, and by which client each is asked.

use super::Arguments;
use crate::commit::{Plan, leader, load};
use crate::echo::Echo;
use crate::latency::Latencies;
use crate::quorum::{Quorum, Setup, TOPIC};
use std::any::Any;
use std::error::Error;
use std::time::Duration;

/// Before anything is measured. Java compiles what it runs often, and needs so long for it: in its
/// first seconds a commit takes Kafka ten times as long as later.
const WARM_UP: Duration = Duration::from_secs(1);
const JAVA_WARM_UP: Duration = Duration::from_secs(10);

/// Runs a plan, and gives the latencies of the commits begun after its warm-up.
type Client = Box<dyn Fn(&Plan) -> Result<Latencies, Box<dyn Error>>>;

/// Somebody who takes records, asked in one way.
pub(super) struct Contestant {
    pub(super) name: &'static str,
    pub(super) processes: Vec<u32>,
    pub(super) run: Client,
    /// Whether it is only measured in closed loops, with the first size.
    pub(super) is_brief: bool,
}

impl Contestant {
    fn warm_up(&self) -> Result<(), Box<dyn Error>> {
        let duration = match self.name.starts_with("kafka") {
            true => JAVA_WARM_UP,
            false => WARM_UP,
        };
        let plan = Plan {
            key: None,
            clients: 16,
            rate: None,
            record_size: 256,
            warm_up: Duration::ZERO,
            duration,
            spin: Duration::ZERO,
        };
        (self.run)(&plan)?;
        // One client takes other paths than many.
        (self.run)(&Plan { clients: 1, ..plan })?;
        Ok(())
    }
}

/// All of them, running.
pub(super) struct Field {
    /// Ours is the first.
    pub(super) contestants: Vec<Contestant>,
    #[cfg_attr(
        not(feature = "peers"),
        expect(dead_code, reason = "only librdkafka needs them")
    )]
    pub(super) servers: Vec<String>,
    /// Processes that run as long as this does, by the first word of their contestants.
    pub(super) others: Vec<(&'static str, Box<dyn Any>)>,
}

impl Field {
    /// Starts our voters, once as `quorate dev` places them and once unpinned.
    pub(super) fn start(arguments: &Arguments) -> Result<Field, Box<dyn Error>> {
        let setup = Setup::new(arguments.quorate.as_deref(), &arguments.dir);
        let quorum = Quorum::start(&setup)?;
        let unpinned = Quorum::start(&Setup {
            is_unpinned: true,
            ..setup
        })?;
        let ours = |quorum: &Quorum, name, is_brief| {
            quorum.wait_until_quiet()?;
            Ok::<_, Box<dyn Error>>(Contestant {
                name,
                processes: quorum.processes().into_iter().map(|(_, id)| id).collect(),
                run: by_ring(quorum.servers(), TOPIC),
                is_brief,
            })
        };
        Ok(Field {
            contestants: vec![
                ours(&quorum, "quorate", false)?,
                ours(&unpinned, "quorate, not pinned", true)?,
            ],
            servers: quorum.servers(),
            others: vec![("quorate", Box::new((quorum, unpinned)))],
        })
    }

    /// Runs each for a while, so that nobody is measured cold.
    pub(super) fn warm_up(&self) -> Result<(), Box<dyn Error>> {
        for one in &self.contestants {
            one.warm_up()
                .map_err(|error| format!("{}: {error}", one.name))?;
        }
        Ok(())
    }

    pub(super) fn add_echo(&mut self) -> Result<(), Box<dyn Error>> {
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

/// The load generator of `commit`, at whichever server leads the topic by now.
pub(super) fn by_ring(servers: Vec<String>, topic: &'static str) -> Client {
    Box::new(move |plan| load::run(&leader::find(&servers, topic)?, plan))
}
