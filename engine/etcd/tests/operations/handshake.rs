//! Tests the timeout for a client that never completes its TLS handshake.

use crate::common::members::Members;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

#[test]
fn a_handshake_that_stalls_is_closed_and_delays_no_other_client() {
    let members = Members::new(1, "").secured().started();
    let mut stream = TcpStream::connect(("127.0.0.1", members.port(0))).unwrap();
    stream.write_all(&[22, 3, 1]).unwrap();
    members.session(0).run("puts a");
    (stream.set_read_timeout(Some(Duration::from_secs(90)))).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    members.wait_for_log(0, "took more than");
}
