//! Tests for both sides of a connection and for the client library. They share one test binary to
//! save link time.

mod batch_stream;
mod client;
mod client_loops;
mod connection;
mod extensions;
mod outbound;
mod scripted;
mod server_releases;
