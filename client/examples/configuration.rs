//! Gives a setting its default, unless it has a value. Then prints the setting.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example configuration`

use quorate_client::{Condition, KeyError, Write};
use std::error::Error;

const KEY: &str = "config/color";

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;

    let default = Write::put(KEY, "blue").only_if(Condition::Absent);
    match client.write(&[default]).await {
        Ok(_) | Err(KeyError::ConditionFailed(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let entry = client.get(KEY).await?.entry.ok_or("the key was deleted")?;
    println!("{} at offset {}", entry.value.escape_ascii(), entry.offset);
    Ok(())
}
