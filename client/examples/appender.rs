//! Appends many records from one task, and prints their offsets.

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = quorate_client::connect("127.0.0.1:9092").await?;
    let mut appender = client.appender();
    for number in 0..10_000 {
        appender.push(format!("event {number}")).await?;
    }
    while let Some(committed) = appender.committed().await? {
        for (number, offset) in committed.iter() {
            println!("event {number} is at offset {offset}");
        }
    }
    Ok(())
}
