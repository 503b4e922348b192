//! Tests of connections, of the client library, and of TLS and SASL.

mod connections;
mod security;
