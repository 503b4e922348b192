//! The calls of `kubeadm join` and `kubeadm reset`, while a kube-apiserver writes.

use crate::built;
use crate::common::members::Members;
use crate::common::{output, pause, until};
use crate::kubernetes::Kubernetes;
use serde_json::Value;
use std::sync::mpsc;

struct Cluster {
    members: Members,
    etcdctl: String,
}

impl Cluster {
    /// As in kubeadm, the client knows all running members, also one that is about to leave.
    fn etcdctl(&self, words: &str) -> Result<String, String> {
        let running = self.members.running.keys();
        let urls = Vec::from_iter(running.map(|member| self.members.url(*member))).join(",");
        let tls = "--cacert ca.pem --cert cert.pem --key key.pem";
        let words = format!("--endpoints {urls} {tls} {words}");
        output(&mut self.members.command(&self.etcdctl, &words))
    }

    /// The members in the response to a call.
    fn listed_by(&self, words: &str) -> Option<Vec<Value>> {
        let response = self.etcdctl(&format!("{words} -w json")).ok()?;
        let response: Value = serde_json::from_str(&response).unwrap();
        response["members"].as_array().cloned()
    }

    fn peer_url(&self, member: u16) -> String {
        self.members.url(100 + member)
    }

    /// kubeadm finds a member by its first peer URL.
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
        let process = members.spawn(&format!("m{member}"), &mut command);
        members.running.insert(member, process);
    }

    fn init(&mut self) {
        self.start(0, &format!("m0={}", self.peer_url(0)), "new");
        self.members.session(0);
    }

    fn join(&mut self, member: u16) {
        let (name, url) = (format!("m{member}"), self.peer_url(member));
        let listed = until("the new learner", || {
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
        until("the promotion", || {
            let _ = self.etcdctl(&format!("member promote {id}"));
            let listed = self.listed_by("member list")?;
            let are_voters = listed.iter().all(|one| one["isLearner"] != true);
            are_voters.then_some(())
        });
    }

    fn reset(&mut self, member: u16) {
        // `until` would take the end of this member for a failure.
        let is_removed = (0..100).any(|_| {
            pause(200);
            let Some(listed) = self.listed_by("member list") else {
                return false;
            };
            let id = self.id_in(&listed, member);
            id.is_none_or(|id| self.etcdctl(&format!("member remove {id}")).is_ok())
        });
        assert!(is_removed, "member {member} is still listed");
        let mut process = self.members.running.remove(&member).unwrap();
        let exit = until("the removed member's end", || process.0.try_wait().unwrap());
        assert_eq!(exit.code(), Some(0));
    }

    fn assert_names(&self, names: &[&str]) {
        until(&format!("the members {names:?}"), || {
            let listed = self.listed_by("member list")?;
            let mut found = Vec::from_iter(listed.iter().map(|one| one["name"].as_str()));
            found.sort_unstable();
            let due = names.iter().copied().map(Some);
            found.into_iter().eq(due).then_some(())
        });
    }
}

#[test]
fn a_cluster_grows_to_three_and_shrinks_to_another_one_without_losing_an_object() {
    let mut cluster = Cluster {
        members: Members::new(3, "").secured(),
        etcdctl: built("etcdctl"),
    };
    cluster.init();
    let kubernetes = &Kubernetes::start(&cluster.members);
    let mut acknowledged = Vec::new();
    std::thread::scope(|scope| {
        // The writer ends with the receiver, also after a panic.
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
            until("further writes", || {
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
    });
    cluster.assert_names(&["m2"]);
    // The cache of the API server could hide a loss.
    let prefix = "/registry/configmaps/default/";
    let stored = cluster.etcdctl(&format!("get --keys-only --prefix {prefix}"));
    let (stored, listed) = (stored.unwrap(), kubernetes.run("get configmaps -o name"));
    let listed = listed.unwrap();
    for name in acknowledged {
        assert!(stored.contains(&format!("{prefix}{name}\n")), "{name}");
        assert!(listed.contains(&format!("/{name}\n")), "{name}");
    }
}
