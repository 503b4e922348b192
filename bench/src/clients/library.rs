//! A closed-loop load through `quorate-client`, as an application would send it from one thread.

use super::key_calls;
use super::load::build_batch;
use crate::measure::tasks::{self, block_on};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_client::{Client, ClientBuilder, Offset, batch};
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BatchBuilder, Codec, NewRecord, compress_batch};

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(crate) enum Call {
    /// Append one record
    Append,
    /// Append one compressed record. The tasks take turns with gzip, Snappy, LZ4 and Zstandard
    CompressedAppend,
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
            Call::Append => append(&client, plan, &[Codec::None]).await,
            Call::CompressedAppend => {
                let codecs = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
                append(&client, plan, &codecs).await
            }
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

async fn append(client: &Client, plan: &Plan, codecs: &[Codec]) -> Outcome<Latencies> {
    let value = vec![b'v'; plan.record_size];
    let mut writers = Vec::new();
    for codec in codecs.iter().cycle().take(plan.clients) {
        let prebuilt_batch = match (codec, plan.key) {
            (Codec::None, None) => None,
            (Codec::None, key) => Some(build_batch(key, plan.record_size)?),
            (codec, key) => Some(build_compressed_batch(key, &value, *codec)?),
        };
        writers.push(Writer {
            client: client.clone(),
            value: value.clone(),
            prebuilt_batch: prebuilt_batch.map(Bytes::from),
            offsets: Vec::new(),
        });
    }
    let (latencies, writers) = tasks::run(plan, writers, Writer::append).await?;
    let mut offsets = Vec::from_iter(writers.into_iter().flat_map(|writer| writer.offsets));
    offsets.sort_unstable();
    if let Some(pair) = offsets.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("two appends were given offset {}", pair[0]).into());
    }
    Ok(latencies)
}

fn build_compressed_batch(key: Option<&[u8]>, value: &[u8], codec: Codec) -> Outcome<Vec<u8>> {
    let now = unix_ms();
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key,
        ..NewRecord::value(now, value)
    });
    let compressed = compress_batch(&builder.build(), codec);
    Ok(compressed.ok_or("a record this small does not shrink. Raise --record-size")?)
}

struct Writer {
    client: Client,
    value: Vec<u8>,
    /// The batch of a plan that has a key or a codec.
    prebuilt_batch: Option<Bytes>,
    offsets: Vec<Offset>,
}

impl Writer {
    async fn append(&mut self) -> Outcome<()> {
        let batch = self
            .prebuilt_batch
            .clone()
            .unwrap_or_else(|| batch([&self.value]));
        self.offsets.push(self.client.append(batch).await?);
        Ok(())
    }
}
