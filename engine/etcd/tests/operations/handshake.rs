//! A client that never finishes its handshake of TLS.

use crate::common::members::Members;
use crate::common::until;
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
    until("the cause", || members.log("m0").find("took more than"));
}
