//! Replays the membership calls of `kubeadm join` and `kubeadm reset` while a kube-apiserver
//! writes.

use crate::common::members::Members;
use crate::common::output;
use crate::judges::built;
use crate::judges::kubernetes::Kubernetes;
use quorate_testbed::{FailureDetection, wait_for};
use serde_json::Value;
use std::sync::mpsc;

struct Kubeadm {
    members: Members,
    etcdctl: String,
}

impl Kubeadm {
    /// Runs etcdctl against all running members. As in kubeadm, this includes a member that is
    /// about to be removed.
    fn etcdctl(&self, words: &str) -> Result<String, String> {
        let running = self.members.running();
        let urls = Vec::from_iter(running.map(|member| self.members.url(member))).join(",");
        let tls = "--cacert ca.pem --cert cert.pem --key key.pem";
        let words = format!("--endpoints {urls} {tls} {words}");
        output(&mut self.members.command(&self.etcdctl, &words))
    }

    /// Runs an etcdctl command, and returns the member list in its response, or `None` on failure.
    fn listed_by(&self, words: &str) -> Option<Vec<Value>> {
        let response = self.etcdctl(&format!("{words} -w json")).ok()?;
        let response: Value = serde_json::from_str(&response).unwrap();
        response["members"].as_array().cloned()
    }

    fn peer_url(&self, member: u16) -> String {
        self.members.url(100 + member)
    }

    /// Returns a member's hexadecimal ID. Like kubeadm, it finds the member by its first peer URL.
    fn id_in(&self, listed: &[Value], member: u16) -> Option<String> {
        let url = self.peer_url(member);
        let found = listed.iter().find(|one| one["peerURLs"][0] == url)?;
        Some(format!("{:x}", found["ID"].as_u64().unwrap()))
    }

    fn start(&mut self, member: u16, initial_cluster: &str, state: &str) {
        let members = &mut self.members;
        let usual = members.words(member);
        let mut words = Vec::from_iter(usual.split_whitespace());
        let flag = words.iter().position(|word| *word == "--initial-cluster");
        words[flag.unwrap() + 1] = initial_cluster;
        words.extend(["--initial-cluster-state", state]);
        let mut command = members.command(&members.program, &words.join(" "));
        members.spawn(member, &mut command);
    }

    fn init(&mut self) {
        self.start(0, &format!("m0={}", self.peer_url(0)), "new");
        self.members.session(0);
    }

    fn join(&mut self, member: u16) {
        let name = format!("m{member}");
        let url = self.peer_url(member);
        let listed = self.members.wait_for("the new learner", || {
            let listed = self.listed_by("member list")?;
            match self.id_in(&listed, member) {
                Some(_) => Some(listed),
                None => self.listed_by(&format!("member add {name} --learner --peer-urls {url}")),
            }
        });
        let entries = listed.iter().map(|one| {
            let url = one["peerURLs"][0].as_str().unwrap();
            format!("{}={url}", one["name"].as_str().unwrap_or(&name))
        });
        self.start(member, &Vec::from_iter(entries).join(","), "existing");
        let id = self.id_in(&listed, member).unwrap();
        self.members.wait_for("the promotion", || {
            let _ = self.etcdctl(&format!("member promote {id}"));
            let listed = self.listed_by("member list")?;
            let are_voters = listed.iter().all(|one| one["isLearner"] != true);
            are_voters.then_some(())
        });
    }

    fn reset(&mut self, member: u16) {
        // `Members::wait_for` would treat the exit of the removed member as a failure.
        wait_for("the removal", || {
            let id = self.id_in(&self.listed_by("member list")?, member);
            id.is_none_or(|id| self.etcdctl(&format!("member remove {id}")).is_ok())
                .then_some(())
        });
        assert!(self.members.end_of(member));
        self.members.shell(&format!("rm -r m{member}.etcd/*"));
    }

    fn assert_names(&self, names: &[&str]) {
        self.members
            .wait_for(&format!("the members {names:?}"), || {
                let listed = self.listed_by("member list")?;
                let mut found = Vec::from_iter(listed.iter().map(|one| one["name"].as_str()));
                found.sort_unstable();
                let due = names.iter().copied().map(Some);
                found.into_iter().eq(due).then_some(())
            });
    }
}

#[test]
fn kubeadm_cluster_grows_shrinks_and_rejoins_reset_members_without_data_loss() {
    let mut cluster = Kubeadm {
        members: Members::new(3, "")
            .detection(FailureDetection::Default)
            .secured(),
        etcdctl: built("etcdctl"),
    };
    cluster.init();
    let kubernetes = &Kubernetes::start(&cluster.members);
    let mut acknowledged = Vec::new();
    std::thread::scope(|scope| {
        // The writer exits when the receiver is dropped, which also happens on a panic.
        let (sender, results) = mpsc::channel();
        scope.spawn(move || {
            (0..).try_for_each(|number| {
                let created = kubernetes.run(&format!("create configmap c{number}"));
                sender.send(created.map(|_| format!("c{number}")))
            })
        });
        let mut await_writes = || {
            acknowledged.extend(results.try_iter().flatten());
            let due = acknowledged.len() + 3;
            wait_for("further writes", || {
                acknowledged.extend(results.try_iter().flatten());
                (acknowledged.len() >= due).then_some(())
            });
        };
        await_writes();
        for member in [1, 2] {
            cluster.join(member);
            await_writes();
        }
        cluster.assert_names(&["m0", "m1", "m2"]);
        for member in [0, 1] {
            cluster.reset(member);
            await_writes();
        }
        cluster.assert_names(&["m2"]);
        for member in [0, 1] {
            cluster.join(member);
            await_writes();
        }
    });
    cluster.assert_names(&["m0", "m1", "m2"]);
    // Read the store directly too, because the API server's cache could hide a lost object.
    let prefix = "/registry/configmaps/default/";
    let stored = cluster.etcdctl(&format!("get --keys-only --prefix {prefix}"));
    let stored = stored.unwrap();
    let listed = kubernetes.run("get configmaps -o name");
    let listed = listed.unwrap();
    for name in acknowledged {
        assert!(stored.contains(&format!("{prefix}{name}\n")), "{name}");
        assert!(listed.contains(&format!("/{name}\n")), "{name}");
    }
}
