//! The file in which `quorate format --flush-method` stores a node's flush method.
//!
//! The method affects only speed, since all methods are equally durable. A node that has neither a
//! configured nor a stored one compares them on its own write groups (`loops/flush_tuner.rs`).

use crate::machine::write_cache::device_number;
use quorate_config::ServerConfig;
use quorate_config::meta_properties::write_durably;
use quorate_storage::disk_io::FlushMethod;
use serde::{Deserialize, Serialize};
use std::{fs, io};

/// The name of the file in the data directory.
pub const FILE_NAME: &str = "flush-method";

/// The contents of the file. In an old directory it also has measurements, which are ignored.
#[derive(Serialize, Deserialize)]
struct StoredMethod {
    method: String,
    /// The device for which the method was chosen, as `major:minor`.
    device: String,
}

/// Durably stores the method with the name `method` for the device that holds the log.
///
/// # Errors
/// Returns any file system error.
pub fn store(config: &ServerConfig, method: &str) -> io::Result<()> {
    let stored = StoredMethod {
        method: method.to_owned(),
        // The log may be on a different disk than the data directory.
        device: device_number(&config.topic_dir())?,
    };
    let text = serde_json::to_string_pretty(&stored)? + "\n";
    write_durably(&config.log_dir, FILE_NAME, text.as_bytes())
}

/// Returns the configured or stored flush method, or `None` if the running node must choose one.
/// Warns if the stored method is unusable.
pub(crate) fn configured_or_stored_method(config: &ServerConfig) -> Option<FlushMethod> {
    config.flush_method.or_else(|| {
        read_stored_method(config).unwrap_or_else(|cause| {
            tracing::warn!(
                "the node ignores {} and chooses a flush method while it runs: {cause}",
                config.log_dir.join(FILE_NAME).display()
            );
            None
        })
    })
}

fn read_stored_method(config: &ServerConfig) -> Result<Option<FlushMethod>, String> {
    let bytes = match fs::read(config.log_dir.join(FILE_NAME)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.to_string()),
    };
    let stored: StoredMethod = serde_json::from_slice(&bytes).map_err(|error| error.to_string())?;
    if let Ok(device) = device_number(&config.topic_dir())
        && device != stored.device
    {
        return Err(format!(
            "the method was chosen on device {}, but the log is on device {device}. Remove the \
             file to end this warning",
            stored.device
        ));
    }
    match FlushMethod::from_name(&stored.method) {
        Some(method) => Ok(Some(method)),
        None => Err(format!(
            "the file names the unknown method {:?}",
            stored.method
        )),
    }
}
