//! A TCP proxy that ends both directions of a connection when one of them ends, as nginx does.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;

/// A proxy between two ports of 127.0.0.1. Its listener runs until the process exits.
pub struct Proxy {
    target: Arc<AtomicU16>,
}

impl Proxy {
    pub fn start(port: u16, target: u16) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let target = Arc::new(AtomicU16::new(target));
        let current = Arc::clone(&target);
        thread::spawn(move || {
            for near in listener.incoming().flatten() {
                // A connection that fails is closed.
                let _ = forward(near, current.load(Ordering::Relaxed));
            }
        });
        Self { target }
    }

    /// Sends new connections to another port. The existing ones stay as they are.
    pub fn set_target(&self, port: u16) {
        self.target.store(port, Ordering::Relaxed);
    }
}

fn forward(near: TcpStream, port: u16) -> io::Result<()> {
    let far = TcpStream::connect(("127.0.0.1", port))?;
    for (mut from, mut to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
        to.set_nodelay(true)?;
        thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
        });
    }
    Ok(())
}
