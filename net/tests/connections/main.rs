//! Both sides of a connection, and the client library. One program for all these files, since each
//! program of tests takes its time to link.

mod client;
mod client_loops;
#[allow(deprecated)] // written for release 0.2.0
mod client_released;
mod connection;
mod outbound;
mod scripted;
