//! A kube-apiserver on a cluster, and kubectl for it.

use crate::common::members::{Members, Process};
use crate::common::{output, until};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The server ends with this value.
pub struct Kubernetes {
    dir: PathBuf,
    port: u16,
    _server: Process,
}

impl Kubernetes {
    /// Waits until the server answers. It uses the port number 10 of `members`.
    pub fn start(members: &Members) -> Self {
        let (port, tls) = (members.port(10), &members.tls);
        let key = rcgen::KeyPair::generate().unwrap().serialize_pem();
        fs::write(members.path("sign.pem"), key).unwrap();
        fs::write(members.path("tokens"), "secret,tester,1,system:masters\n").unwrap();
        output(&mut members.command("openssl", "pkey -in sign.pem -pubout -out public.pem"))
            .unwrap();
        let words = format!(
            "--etcd-servers={} --etcd-cafile={} --etcd-certfile={} --etcd-keyfile={} \
             --etcd-compaction-interval=3s --secure-port={port} --cert-dir=. \
             --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --token-auth-file=tokens \
             --endpoint-reconciler-type=none --service-cluster-ip-range=127.9.0.0/24 \
             --service-account-issuer=tests --service-account-key-file=public.pem \
             --service-account-signing-key-file=sign.pem",
            members.urls(),
            tls.authority,
            tls.cert,
            tls.key
        );
        let started = Self {
            dir: members.dir.path().to_owned(),
            port,
            _server: members.spawn("apiserver", &mut members.command("kube-apiserver", &words)),
        };
        until("the API server", || {
            started.run("get namespace default").ok()
        });
        started
    }

    pub fn kubectl(&self, words: &str) -> Command {
        let mut command = Command::new("kubectl");
        command
            .current_dir(&self.dir)
            .arg(format!("--server=https://127.0.0.1:{}", self.port))
            .args(["--certificate-authority=apiserver.crt", "--token=secret"])
            .arg("--cache-dir=cache")
            .args(words.split_whitespace());
        command
    }

    /// The output of kubectl.
    pub fn run(&self, words: &str) -> Result<String, String> {
        output(&mut self.kubectl(words))
    }
}
