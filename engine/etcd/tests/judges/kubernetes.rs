//! Runs kubectl and a kube-apiserver that stores its data in a test cluster.

use crate::common::members::Members;
use crate::common::output;
use quorate_testbed::Process;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// A kube-apiserver process, which is killed on drop.
pub struct Kubernetes {
    dir: PathBuf,
    port: u16,
    _server: Process,
}

impl Kubernetes {
    /// Starts a kube-apiserver on `members.port(10)`, and waits until it serves requests.
    pub fn start(members: &Members) -> Self {
        let port = members.port(10);
        let tls = &members.tls;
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
            dir: members.cluster.directory().to_owned(),
            port,
            _server: members
                .spawn_tool("apiserver", &mut members.command("kube-apiserver", &words)),
        };
        members.wait_for("the API server", || {
            // It serves requests before its startup hooks end, and exits if a hook cannot write.
            started.run("get --raw /readyz").ok()?;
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

    /// Runs kubectl with these arguments and returns its output.
    pub fn run(&self, words: &str) -> Result<String, String> {
        output(&mut self.kubectl(words))
    }
}
