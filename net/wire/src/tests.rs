//! Tests all codecs against a second implementation, frames captured from Kafka, and malformed
//! input.

mod golden;
mod hostile;
mod oracle;
pub(crate) mod sample;
mod templates;
