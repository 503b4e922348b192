//! A minimal HTTP client for the admin listener.

use quorate_testbed::WAIT_TIMEOUT;
use std::io::{Read, Write};
use std::net::TcpStream;

/// Returns the body of the response to `GET path`, whatever its status code.
pub fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the node is running");
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}
