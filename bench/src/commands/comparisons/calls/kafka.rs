//! The calls of a consumer of librdkafka, with its defaults.

use super::cost::{Caller, Recorder, Reference};
use super::store::Store;
use crate::clients::TOPIC;
use crate::measure::Outcome;
use quorate_testbed::WAIT_TIMEOUT;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

/// Returns a consumer that has read all records, and now waits for more.
fn read_whole_log(address: &str) -> Outcome<BaseConsumer> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address);
    config.set("group.id", "calls");
    let consumer: BaseConsumer = config.create()?;
    let (_, end) = consumer.fetch_watermarks(TOPIC, 0, WAIT_TIMEOUT)?;
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_offset(TOPIC, 0, Offset::Beginning)?;
    consumer.assign(&partitions)?;
    let mut next = 0;
    while next < end {
        let record = consumer.poll(WAIT_TIMEOUT).ok_or("no record arrives")??;
        next = record.offset() + 1;
    }
    Ok(consumer)
}

pub(super) fn measure(recorder: &mut Recorder, store: &Store) -> Outcome<()> {
    let server = &store.server()?;
    let at = (Caller::ThisProcess, server);
    // Their threads must outlive the measurement, or their CPU time would be missing from it.
    let mut consumers = Vec::new();
    let reference = Reference::Server("quorate tail".to_owned());
    recorder.record("librdkafka: read the log", reference, at, |_| {
        consumers.push(read_whole_log(&server.address)?);
        Ok(())
    })?;
    consumers.truncate(1);
    let call = "librdkafka: the latest offset, after catching up";
    recorder.record(call, Reference::SmallStore, at, |_| {
        consumers[0].fetch_watermarks(TOPIC, 0, WAIT_TIMEOUT)?;
        Ok(())
    })
}
