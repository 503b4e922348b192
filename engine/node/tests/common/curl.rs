//! Calls the HTTP API with curl, as a user does.

use super::{WAIT_TIMEOUT, scratch_dir};
use quorate_testbed::{Process, Voters};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Command, Stdio};

/// The URL of one node, with the flags of one caller.
#[derive(Clone, Debug)]
pub struct Curl {
    url: String,
    flags: Vec<String>,
}

/// A response. Its status is 0 if curl has received none.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

impl Curl {
    pub fn new(url: String) -> Self {
        let flags = Vec::new();
        Self { url, flags }
    }

    pub fn to_node(voters: &Voters, id: i32) -> Self {
        Self::new(format!("http://{}", voters.http_address(id)))
    }

    /// Returns a caller that passes `flags` too.
    pub fn with(&self, flags: &[&str]) -> Self {
        let mut caller = self.clone();
        caller.flags.extend(flags.iter().map(ToString::to_string));
        caller
    }

    /// Returns a caller that sends the header `line` too.
    pub fn header(&self, line: &str) -> Self {
        self.with(&["--header", line])
    }

    fn command(&self, method: &str, path: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args([
            "--disable",
            "--silent",
            "--globoff",
            "--path-as-is",
            "--noproxy",
            "*",
        ]);
        curl.args(["--max-time", &WAIT_TIMEOUT.as_secs().to_string()]);
        curl.args(["--request", method]).args(&self.flags);
        curl.arg(format!("{}/v1/{path}", self.url));
        curl
    }

    pub fn send(&self, method: &str, path: &str, body: Option<&[u8]>) -> Reply {
        let dir = scratch_dir();
        let [input, head] = ["input", "head"].map(|name| dir.path().join(name));
        let mut curl = self.command(method, path);
        if let Some(body) = body {
            fs::write(&input, body).expect("a scratch file");
            curl.arg("--data-binary")
                .arg(format!("@{}", input.display()));
        }
        let output = curl.arg("--dump-header").arg(&head).output();
        let head = fs::read_to_string(head).unwrap_or_default();
        // A large upload is first answered with the status 100.
        let status_line = head.lines().rfind(|line| line.starts_with("HTTP/"));
        let status = status_line.and_then(|line| line.split(' ').nth(1)?.parse().ok());
        Reply {
            status: status.unwrap_or(0),
            body: output.expect("curl is installed").stdout,
            head,
        }
    }

    pub fn get(&self, path: &str) -> Reply {
        self.send("GET", path, None)
    }

    pub fn put(&self, path: &str, body: impl AsRef<[u8]>) -> Reply {
        self.send("PUT", path, Some(body.as_ref()))
    }

    pub fn post(&self, path: &str, body: impl ToString) -> Reply {
        self.send("POST", path, Some(body.to_string().as_bytes()))
    }

    pub fn delete(&self, path: &str) -> Reply {
        self.send("DELETE", path, None)
    }

    /// Starts a watch with the given query.
    pub fn watch(&self, query: &str) -> Stream {
        let mut curl = self.command("GET", &format!("watch?{query}"));
        let curl = Process::spawn(curl.arg("--no-buffer").stdout(Stdio::piped()));
        let mut curl = curl.expect("curl is installed");
        Stream {
            lines: BufReader::new(curl.stdout.take().expect("piped")).lines(),
            _curl: curl,
        }
    }
}

impl Reply {
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers
            .find(|(own, _)| own.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    }

    /// Returns the JSON body of a successful response.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.status, 200, "{}", String::from_utf8_lossy(&self.body));
        serde_json::from_slice(&self.body).expect("JSON")
    }

    /// Returns a string in the JSON body of a successful response.
    #[track_caller]
    pub fn text(&self, name: &str) -> String {
        self.json()[name].as_str().expect("a string").to_owned()
    }

    /// Asserts that the response is an error with `status` and `code`, and returns its body.
    #[track_caller]
    pub fn expect_problem(&self, status: u16, code: &str) -> Value {
        let text = String::from_utf8_lossy(&self.body);
        assert_eq!(self.status, status, "{text:.1000}");
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json")
        );
        let problem: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(problem["code"], code, "{text}");
        problem
    }
}

/// A running watch.
pub struct Stream {
    lines: Lines<BufReader<ChildStdout>>,
    _curl: Process,
}

impl Stream {
    pub fn next_line(&mut self) -> Value {
        let line = self.lines.next().expect("another line").expect("text");
        serde_json::from_str(&line).expect("JSON")
    }

    /// Returns the next line that has changes or an error.
    pub fn next_event(&mut self) -> Value {
        let mut lines = std::iter::repeat_with(|| self.next_line());
        let event = lines.find(|line| line["changes"].as_array().is_none_or(|it| !it.is_empty()));
        event.expect("the lines do not end")
    }
}
