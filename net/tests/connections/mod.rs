//! Tests for both sides of a connection and for the client library. They share one test binary to
//! save link time.

mod client;
mod client_loops;
#[allow(deprecated)] // written for release 0.2.0
mod client_released;
mod connection;
mod outbound;
mod scripted;
