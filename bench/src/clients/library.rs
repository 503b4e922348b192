//! A closed-loop load through `quorate-client`, as an application would send it from one thread.

use super::key_calls;
use super::load::batch_with;
use crate::measure::tasks::{all, block_on};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_client::{Client, ClientBuilder, Offset, batch};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Instant;

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(crate) enum Call {
    /// Append one record
    Append,
    /// Replace the value of the task's own key, with compare-and-set
    ConditionalPut,
}

/// Runs `plan`. The settings of the quorum are changed only if the benchmark has started it.
pub(crate) fn run(
    builder: ClientBuilder,
    call: Call,
    is_own: bool,
    plan: &Plan,
) -> Outcome<Latencies> {
    block_on(async {
        let mut client = builder.connect().await?;
        match call {
            Call::Append => append(&client, plan).await,
            Call::ConditionalPut => {
                if is_own {
                    client
                        .change_log_settings(&[("conditions".into(), Some("on".into()))])
                        .await?;
                }
                key_calls::run(&[client], key_calls::Call::ConditionalPut, plan).await
            }
        }
    })
}

async fn append(client: &Client, plan: &Plan) -> Outcome<Latencies> {
    let begin = Instant::now() + plan.warm_up;
    let end = begin + plan.duration;
    let latencies = Rc::new(RefCell::new(Latencies::new()));
    let task = |_| {
        let (client, latencies) = (client.clone(), Rc::clone(&latencies));
        let value = vec![b'v'; plan.record_size];
        let budget = plan.budget.clone();
        let keyed = plan
            .key
            .map(|key| batch_with(Some(key), plan.record_size).map(Bytes::from));
        async move {
            let keyed = keyed.transpose()?;
            let (mut offsets, mut start) = (Vec::new(), Instant::now());
            while start < end && budget.take() {
                let batch = keyed.clone().unwrap_or_else(|| batch([&value]));
                offsets.push(client.append(batch).await?);
                let now = Instant::now();
                if start >= begin {
                    latencies.borrow_mut().record(now - start);
                }
                start = now;
            }
            Ok(offsets)
        }
    };
    let mut offsets: Vec<Offset> = all((0..plan.clients).map(task)).await?.concat();
    offsets.sort_unstable();
    if let Some(pair) = offsets.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("two appends were given offset {}", pair[0]).into());
    }
    Ok(latencies.replace(Latencies::new()))
}
