//! Runs the same seeded faults and member calls on etcd and on `quorate-etcd`. After each step the
//! cluster must list three healthy voters, and must survive the loss of any one of them.

use crate::common::members::Members;
use crate::common::random::Random;
use crate::common::{PROGRAM, output};
use crate::judges::built;
use quorate_testbed::FailureDetection;

struct Operator {
    members: Members,
    etcdctl: String,
}

impl Operator {
    fn call(&self, member: u16, words: &str) -> Result<String, String> {
        let words = format!("--endpoints {} {words}", self.members.url(member));
        output(&mut self.members.command(&self.etcdctl, &words))
    }

    /// Repeats a member call until it is refused with `refusal`, because it has taken effect.
    fn repeat(&self, member: u16, words: &str, refusal: &str) {
        self.members
            .wait_for(words, || self.call(member, words).err()?.find(refusal));
    }

    /// Returns the columns of `member list` for each member, sorted by name.
    fn list(&self, member: u16) -> Vec<Vec<String>> {
        let text = self
            .members
            .wait_for("the list", || self.call(member, "member list").ok());
        let columns = |line: &str| Vec::from_iter(line.split(", ").map(str::to_owned));
        let mut rows = Vec::from_iter(text.lines().map(columns));
        rows.sort_by_key(|row| row[2].clone());
        rows
    }

    /// Returns each member's status, name and learner flag.
    fn roles(&self, member: u16) -> String {
        self.list(member)
            .iter()
            .map(|row| format!("{} {} {}; ", row[1], row[2], row[5]))
            .collect()
    }

    /// Replaces a stopped member by an empty one, and returns the roles before that one starts.
    fn replace(&mut self, member: u16, other: u16, as_learner: bool) -> String {
        let old_id = self.list(other)[usize::from(member)][0].clone();
        self.repeat(
            other,
            &format!("member remove {old_id}"),
            "member not found",
        );
        self.members.shell(&format!("rm -r m{member}.etcd/member"));
        let url = self.members.url(100 + member);
        let addition = format!("member add m{member} --peer-urls={url} --learner={as_learner}");
        self.members.wait_for("the addition", || {
            let _ = self.call(other, &addition);
            (self.list(other).len() == 3).then_some(())
        });
        self.call(other, &addition).unwrap_err();
        let new_id = self.list(other)[0][0].clone();
        let roles = self.roles(other);
        // etcd checks a new member against the local list of whichever member it asks.
        self.list(3 - member - other);
        self.members.start(member);
        if as_learner {
            self.repeat(
                other,
                &format!("member promote {new_id}"),
                "promote a learner member\n",
            );
        }
        roles
    }
}

/// Returns what the operator saw after each step.
fn observations(program: &str) -> Vec<String> {
    let mut members = Members::new(3, "").detection(FailureDetection::Default);
    program.clone_into(&mut members.program);
    let mut operator = Operator {
        etcdctl: built("etcdctl"),
        members: members.started(),
    };
    "--initial-cluster-state=existing".clone_into(&mut operator.members.flags);
    let mut random = Random {
        seed: 7,
        revision: 0,
    };
    let mut seen = Vec::new();
    let mut member = 0;
    for step in 0..5 {
        // The fault hits another member than the last one, whose vote is therefore needed.
        member = (member + 1 + random.below(2) as u16) % 3;
        let other = (member + 1) % 3;
        let is_paused = step == 2;
        if is_paused {
            operator.members.pause(member);
        } else {
            operator.members.kill(member);
        }
        let put = format!("put key{step} value");
        operator
            .members
            .wait_for("a write", || operator.call(other, &put).ok());
        match step {
            1 | 3 => seen.push(operator.replace(member, other, step == 3)),
            _ if is_paused => operator.members.resume(member),
            _ => operator.members.start(member),
        }
        operator
            .members
            .wait_for("health", || operator.call(member, "endpoint health").ok());
        seen.push(operator.roles(member));
        seen.push(operator.members.wait_for("the keys", || {
            operator.call(member, "get key --prefix").ok()
        }));
    }
    seen
}

#[test]
fn member_list_and_fault_tolerance_match_etcd() {
    assert_eq!(observations(PROGRAM), observations(&built("server")));
}
