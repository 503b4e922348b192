//! A closed-loop load through `quorate-client`, as an application would send it from one thread.

use super::key_calls;
use super::load::build_batch;
use crate::measure::tasks::{self, block_on};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_client::{Client, ClientBuilder, Offset, batch};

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
    let keyed = plan.key.map(|key| build_batch(Some(key), plan.record_size));
    let writer = Writer {
        client: client.clone(),
        value: vec![b'v'; plan.record_size],
        keyed_batch: keyed.transpose()?.map(Bytes::from),
        offsets: Vec::new(),
    };
    let (latencies, writers) = tasks::run(plan, vec![writer; plan.clients], Writer::append).await?;
    let mut offsets = Vec::from_iter(writers.into_iter().flat_map(|writer| writer.offsets));
    offsets.sort_unstable();
    if let Some(pair) = offsets.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("two appends were given offset {}", pair[0]).into());
    }
    Ok(latencies)
}

#[derive(Clone)]
struct Writer {
    client: Client,
    value: Vec<u8>,
    /// The prebuilt batch of a plan that has a key.
    keyed_batch: Option<Bytes>,
    offsets: Vec<Offset>,
}

impl Writer {
    async fn append(&mut self) -> Outcome<()> {
        let batch = self
            .keyed_batch
            .clone()
            .unwrap_or_else(|| batch([&self.value]));
        self.offsets.push(self.client.append(batch).await?);
        Ok(())
    }
}
