//! The admin listener's connections, served by one thread with `poll` and non-blocking sockets.
//!
//! Each connection reads one request, writes one response and closes. The number of connections,
//! the request size and the time for each step are all bounded. At the connection limit, the oldest
//! connection without a complete request is evicted, so that idle clients cannot lock out a health
//! probe.

use super::http::{self, ParseOutcome, REQUEST_HEAD_BYTES_MAX, Request, Response};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Resource, getrlimit};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

/// The maximum number of concurrent connections.
const CONNECTIONS_MAX: usize = 64;
/// The maximum number of accepts per listener and iteration, so that open connections are not
/// starved.
const ACCEPTS_PER_ROUND: usize = 16;
/// The timeout for receiving a complete request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for sending a complete response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the client to close the connection. Closing with unread input could make
/// the client lose the response.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of extra bytes to discard after a request before closing the connection.
const DISCARDED_BYTES_MAX: usize = 1024 * 1024;
/// The backoff after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// All connections of the listener.
pub(super) struct Connections {
    listeners: Vec<TcpListener>,
    /// The open connections, oldest first.
    open_connections: Vec<Connection>,
    accept_paused_until: Option<Instant>,
}

struct Connection {
    stream: TcpStream,
    state: ConnectionState,
    deadline: Instant,
}

enum ConnectionState {
    Reading(Vec<u8>),
    Writing {
        bytes: Vec<u8>,
        written: usize,
    },
    /// The response has been sent, and any further input is counted and discarded.
    Closing {
        discarded: usize,
    },
    Done,
}

impl Connections {
    /// Creates an empty connection set that accepts from `listeners`.
    ///
    /// # Errors
    /// Fails if a listener cannot be made non-blocking.
    pub(super) fn new(listeners: Vec<TcpListener>) -> io::Result<Self> {
        for listener in &listeners {
            listener.set_nonblocking(true)?;
        }
        Ok(Self {
            listeners,
            open_connections: Vec::new(),
            accept_paused_until: None,
        })
    }

    #[cfg(test)]
    fn len(&self) -> usize {
        self.open_connections.len()
    }

    /// Runs one iteration: waits for socket events until `until` at the latest, serves the ready
    /// connections and accepts new ones. `now` reads the clock.
    ///
    /// # Errors
    /// Fails if `poll` fails.
    pub(super) fn run_iteration(
        &mut self,
        until: Instant,
        now: impl Fn() -> Instant,
        mut answer: impl FnMut(&Request) -> Response,
    ) -> io::Result<()> {
        let wait = self.next_deadline(until).saturating_duration_since(now());
        let (may_accept, ready) = self.poll(wait, now())?;
        for (connection, ready) in self.open_connections.iter_mut().zip(ready) {
            if ready {
                connection.drive_io(now(), &mut answer);
            }
        }
        let moment = now();
        self.open_connections.retain(|connection| {
            !matches!(connection.state, ConnectionState::Done) && connection.deadline > moment
        });
        if may_accept {
            for index in 0..self.listeners.len() {
                self.accept(index, &now, &mut answer);
            }
        }
        Ok(())
    }

    fn next_deadline(&self, until: Instant) -> Instant {
        let deadlines = self
            .open_connections
            .iter()
            .map(|connection| connection.deadline);
        let all = deadlines.chain(self.accept_paused_until).chain([until]);
        all.min().unwrap_or(until)
    }

    /// Waits for socket events. Returns whether any listener is ready, and the readiness of each
    /// connection.
    fn poll(&mut self, wait: Duration, now: Instant) -> io::Result<(bool, Vec<bool>)> {
        if self.accept_paused_until.is_some_and(|at| at <= now) {
            self.accept_paused_until = None;
        }
        let accepts = match self.accept_paused_until {
            None => PollFlags::IN,
            Some(_) => PollFlags::empty(),
        };
        let mut fds = Vec::with_capacity(self.open_connections.len() + self.listeners.len());
        fds.extend(self.listeners.iter().map(|one| PollFd::new(one, accepts)));
        for connection in &self.open_connections {
            let wanted = match connection.state {
                ConnectionState::Writing { .. } => PollFlags::OUT,
                _ => PollFlags::IN,
            };
            fds.push(PollFd::new(&connection.stream, wanted));
        }
        // Rounded up, so that a deadline has passed when the wait for it ends.
        let wait = wait + Duration::from_millis(1);
        let timeout = Timespec::try_from(wait).map_err(|_| io::ErrorKind::InvalidInput)?;
        match poll(&mut fds, Some(&timeout)) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => return Ok((false, Vec::new())),
            Err(error) => return Err(error.into()),
        }
        let ready = fds.iter().map(|fd| !fd.revents().is_empty());
        let mut ready: Vec<bool> = ready.collect();
        let may_accept = ready.drain(..self.listeners.len()).any(|ready| ready);
        Ok((may_accept, ready))
    }

    fn accept(
        &mut self,
        index: usize,
        now: impl Fn() -> Instant,
        answer: &mut impl FnMut(&Request) -> Response,
    ) {
        for _ in 0..ACCEPTS_PER_ROUND {
            let stream = match self.listeners[index].accept() {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
                Err(_) => {
                    self.accept_paused_until = Some(now() + ACCEPT_BACKOFF);
                    return;
                }
            };
            if stream.set_nonblocking(true).is_err() {
                continue;
            }
            if self.open_connections.len() >= connections_max() {
                self.open_connections.remove(self.eviction_candidate());
            }
            let mut connection = Connection {
                stream,
                state: ConnectionState::Reading(Vec::new()),
                deadline: now() + REQUEST_TIMEOUT,
            };
            // The request is often there already.
            connection.drive_io(now(), answer);
            self.open_connections.push(connection);
        }
    }

    /// Returns the index of the connection to evict: the oldest one without a complete request, or
    /// else the oldest overall.
    fn eviction_candidate(&self) -> usize {
        let mut all = self.open_connections.iter();
        let reads =
            |connection: &Connection| matches!(connection.state, ConnectionState::Reading(_));
        all.position(reads).unwrap_or(0)
    }
}

impl Connection {
    /// Reads and writes until the socket would block or the connection is finished.
    fn drive_io(&mut self, now: Instant, answer: &mut impl FnMut(&Request) -> Response) {
        loop {
            let step = match &mut self.state {
                ConnectionState::Reading(_) => self.read(now, answer),
                ConnectionState::Writing { .. } => self.write(now),
                ConnectionState::Closing { .. } => self.discard_input(),
                ConnectionState::Done => return,
            };
            match step {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => self.state = ConnectionState::Done,
            }
        }
    }

    fn read(
        &mut self,
        now: Instant,
        answer: &mut impl FnMut(&Request) -> Response,
    ) -> io::Result<()> {
        let ConnectionState::Reading(input) = &mut self.state else {
            return Ok(());
        };
        let mut bytes = [0; 1024];
        let room = bytes.len().min(REQUEST_HEAD_BYTES_MAX - input.len());
        let count = self.stream.read(&mut bytes[..room])?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        input.extend_from_slice(&bytes[..count]);
        let (response, is_head) = match http::parse(input) {
            ParseOutcome::Partial => return Ok(()),
            ParseOutcome::Refused(response) => (response, false),
            ParseOutcome::Get(request) => (answer(&request), request.is_head),
        };
        self.deadline = now + RESPONSE_TIMEOUT;
        self.state = ConnectionState::Writing {
            bytes: response.into_bytes(is_head),
            written: 0,
        };
        Ok(())
    }

    fn write(&mut self, now: Instant) -> io::Result<()> {
        let ConnectionState::Writing { bytes, written } = &mut self.state else {
            return Ok(());
        };
        *written += self.stream.write(&bytes[*written..])?;
        if *written == bytes.len() {
            self.stream.shutdown(Shutdown::Write)?;
            self.deadline = now + CLOSE_TIMEOUT;
            self.state = ConnectionState::Closing { discarded: 0 };
        }
        Ok(())
    }

    fn discard_input(&mut self) -> io::Result<()> {
        let ConnectionState::Closing { discarded } = &mut self.state else {
            return Ok(());
        };
        let count = self.stream.read(&mut [0; 4096])?;
        *discarded += count;
        if count == 0 || *discarded > DISCARDED_BYTES_MAX {
            self.state = ConnectionState::Done;
        }
        Ok(())
    }
}

/// Returns the limit of connections, which must not use up the descriptors that the log needs.
#[must_use]
pub fn connections_max() -> usize {
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (descriptors / 16).clamp(4, CONNECTIONS_MAX as u64) as usize
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)] // real sockets need the real clock
mod tests {
    use super::*;
    use std::net::SocketAddr;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use std::thread::{self, JoinHandle};

    /// A test server that answers every request with a body of fixed size.
    struct TestServer {
        address: SocketAddr,
        stop: Arc<AtomicBool>,
        open_max: Arc<AtomicUsize>,
        thread: Option<JoinHandle<()>>,
    }

    fn serve(body_bytes: usize) -> TestServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let open_max = Arc::<AtomicUsize>::default();
        let stopped = Arc::clone(&stop);
        let most = Arc::clone(&open_max);
        let run = move || {
            let mut connections = Connections::new(vec![listener]).unwrap();
            while !stopped.load(Ordering::Acquire) {
                let until = Instant::now() + Duration::from_millis(50);
                let answer = |_: &Request| Response::text(200, "x".repeat(body_bytes));
                connections
                    .run_iteration(until, Instant::now, answer)
                    .unwrap();
                most.fetch_max(connections.len(), Ordering::AcqRel);
            }
        };
        let thread = Some(thread::spawn(run));
        TestServer {
            address,
            stop,
            open_max,
            thread,
        }
    }

    impl TestServer {
        fn connect(&self) -> TcpStream {
            let stream = TcpStream::connect(self.address).unwrap();
            stream
                .set_read_timeout(Some(Duration::from_secs(20)))
                .unwrap();
            stream
        }

        fn get(&self) -> String {
            let mut stream = self.connect();
            stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
            let mut text = String::new();
            stream.read_to_string(&mut text).unwrap();
            text
        }
    }

    impl Drop for TestServer {
        fn drop(&mut self) {
            self.stop.store(true, Ordering::Release);
            self.thread.take().unwrap().join().unwrap();
        }
    }

    #[test]
    fn a_response_larger_than_the_sockets_buffers_arrives_whole() {
        let served = serve(20_000_000);
        let text = served.get();
        let body = text.split_once("\r\n\r\n").unwrap().1;
        assert_eq!(body.len(), 20_000_000);
    }

    #[test]
    fn idle_connections_are_evicted_for_a_new_request() {
        let served = serve(10);
        let silent: Vec<TcpStream> = (0..200).map(|_| served.connect()).collect();
        for mut stream in &silent {
            // The write may fail if the connection was already evicted.
            let _ = stream.write_all(b"GET /");
        }
        let begun = Instant::now();
        assert!(served.get().starts_with("HTTP/1.1 200"));
        assert!(
            begun.elapsed() < Duration::from_secs(3),
            "{:?}",
            begun.elapsed()
        );
        assert!(served.open_max.load(Ordering::Acquire) <= CONNECTIONS_MAX);
    }

    #[test]
    fn incomplete_request_times_out() {
        let served = serve(10);
        let begun = Instant::now();
        let mut stream = served.connect();
        stream.write_all(b"GET / HTTP/1.1\r\nA: ").unwrap();
        let mut rest = Vec::new();
        assert_eq!(stream.read_to_end(&mut rest).unwrap_or(0), 0);
        let took = begun.elapsed();
        assert!(
            took >= REQUEST_TIMEOUT && took < 3 * REQUEST_TIMEOUT,
            "{took:?}"
        );
    }

    #[test]
    fn refused_client_receives_the_error_while_it_is_still_sending() {
        let served = serve(10);
        let mut stream = served.connect();
        let endless = vec![b'a'; 100_000];
        stream.write_all(b"GET / HTTP/1.1\r\nA: ").unwrap();
        stream.write_all(&endless).unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        assert!(text.starts_with("HTTP/1.1 431 "), "{text}");
    }
}
