//! A counter on three nodes. Run it as `replicated_counter ID VOTERS`.

use quorate_engine::{Committed, Config, Node, Save, Snapshot, StateMachine};
use std::io::{self, Read};

struct Counter(u64);

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Output = u64;
    fn apply(&mut self, _: &Committed<'_>) -> io::Result<u64> {
        self.0 += 1;
        Ok(self.0)
    }
    fn snapshot(&self) -> Option<Save> {
        let bytes = self.0.to_be_bytes();
        Some(Box::new(move |out| out.write_all(&bytes)))
    }
    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let mut bytes = [0; 8];
        snapshot.read_exact(&mut bytes)?;
        self.0 = u64::from_be_bytes(bytes);
        Ok(())
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: ID VOTERS");
    let config = Config::new(format!("data-{}", arg(1)?), arg(1)?.parse()?, &arg(2)?);
    let node = Node::start(config.format_if_empty(), Counter(0))?;
    for line in io::stdin().lines() {
        println!("{:?}", node.propose(line?).wait().map(|done| done.output));
    }
    Ok(node.stop().wait()?)
}
