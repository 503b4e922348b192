//! `quorate history`, which prints the changes of one key that the log still has.

use super::args::{BootstrapAddresses, HistoryArgs};
use super::connect::{connect_reader, run_client_command};
use super::error::Failure;
use super::output::{Output, escape_control_chars};
use crate::logging;
use quorate_archive::format_time;
use quorate_archive::progress::Meter;
use quorate_client::Client;
use quorate_client::internal::PastChange;
use quorate_http::json_bytes::serialize_bytes;
use serde::ser::{Serialize, SerializeMap, Serializer};
use std::io;
use std::os::unix::ffi::OsStrExt;

pub(super) fn run(args: &HistoryArgs) -> Result<(), Failure> {
    let quorum = &args.shared.quorum;
    let BootstrapAddresses(bootstrap) = &quorum.bootstrap_servers()?;
    run_client_command(async |search| {
        let client = connect_reader(bootstrap, &quorum.topic, None, search).await?;
        Ok(print_history(&client, args).await)
    })?
}

async fn print_history(client: &Client, args: &HistoryArgs) -> Result<(), Failure> {
    let key = args.key.as_bytes();
    let mut history = client.key_history(key).await?;
    let (mut out, mut meter) = (Output::new(), Meter::new("scanned", args.progress));
    let mut is_empty = true;
    while let Some(changes) = history.next().await? {
        is_empty &= changes.is_empty();
        for change in &changes {
            print_change(&mut out, change, args.shared.json)?;
        }
        out.flush()?;
        let (scanned, total) = history.progress();
        meter.tell_offsets(scanned, total);
    }
    if let Some(end) = history.incomplete_before() {
        logging::say(&format!(
            "the log is compacted, trimmed or restored before offset {end}, so earlier changes may \
             be gone\n"
        ));
    }
    if is_empty {
        return Err(Failure::Absent(escape_control_chars(key).into_owned()));
    }
    Ok(())
}

fn print_change(out: &mut Output, change: &PastChange, as_json: bool) -> io::Result<()> {
    if as_json {
        return out.write_json(&JsonChange(change));
    }
    out.write_offset(change.offset)?;
    let time = format_time(change.timestamp_ms);
    match &change.value {
        Some(value) => out.write_bytes_line(&[time.as_bytes(), b" = ", value]),
        None => out.write_line(format_args!("{time} deleted")),
    }
}

struct JsonChange<'a>(&'a PastChange);

impl Serialize for JsonChange<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("offset", &self.0.offset.0)?;
        map.serialize_entry("timestamp", &self.0.timestamp_ms)?;
        serialize_bytes(&mut map, "value", self.0.value.as_deref())?;
        if let Some(ttl) = self.0.ttl {
            map.serialize_entry("ttl_ms", &ttl.as_millis())?;
        }
        map.end()
    }
}
