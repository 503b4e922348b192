//! Tests the commands `put`, `get`, `delete`, `list` and `watch` against a new `quorate dev`.

use crate::common::{Dev, QUORATE, TestResult, WAIT_TIMEOUT, run, scratch_dir};
use std::process::Command;

const SCRIPT: &str = r#"
q() { "$0" "$@"; echo "[$?]"; }
q put color blue --if-absent
q put color green --if-offset 4 --json
q put color red --if-offset 4 --json
q get color
q get size
q get size --json
printf '\0\377\n\r\n' | q put $'c\377' --if-other 5:color
"$0" get $'c\377' | od -An -tx1
q put size -1 --if-end 8 --if-other $'7:c\377'
q list c --json
q delete color --if-offset 4
q delete color
q list s
echo 'no key' | "$0" append > /dev/null; echo "[$?]"
exec 3< <(exec timeout 60 "$0" watch col --from 0); head -n 3 <&3; exec 3<&-
q watch --from 999
head -c 9000000 /dev/zero | q put large
for size in 263000 8000000; do
  head -c $size /dev/zero | "$0" put large > /dev/full; echo "[$?]"
  "$0" get large | wc -c
done
"#;

const EXPECTED_OUTPUT: &str = r#"4
[0]
{"offset":5}
[0]
{"actual_offset":5,"failed":"quorate.if.offset"}
[4]
green[0]
[5]
{"key":"size","value":null,"offset":null,"end":7}
[5]
7
[0]
 00 ff 0a 0d 0a
8
[0]
{"entries":[{"key":"color","value":"green","offset":5},\
{"key_hex":"63ff","value_hex":"00ff0a0d0a","offset":7}],"end":9}
[0]
[4]
10
[0]
8: size = -1
[0]
[0]
4: color = blue
5: color = green
10: color deleted
[7]
[1]
[6]
263000
[6]
8000000
"#;

#[test]
fn key_commands_preserve_raw_bytes_and_use_distinct_exit_codes() -> TestResult {
    let dir = scratch_dir();
    let dev = Dev::start(dir.path(), 1, |_| {})?;
    let mut script = Command::new("bash");
    script
        .args(["-c", SCRIPT, QUORATE])
        .env("QUORATE_BOOTSTRAP_SERVER", &dev.voters[0].address);
    let finished = run(script, "", WAIT_TIMEOUT);
    assert_eq!(
        finished.stdout,
        EXPECTED_OUTPUT.replace("\\\n", ""),
        "{}",
        finished.stderr
    );
    for words in [
        "the actual offset is 5",
        "\"size\" is absent",
        "List the keys again",
        "8 MiB",
    ] {
        assert!(finished.stderr.contains(words), "{}", finished.stderr);
    }
    Ok(())
}

/// Runs `script` in a new directory, against a new quorum, and returns its output.
fn run_script(script: &str) -> TestResult<String> {
    let dir = scratch_dir();
    let dev = Dev::start(dir.path(), 1, |_| {})?;
    let work = scratch_dir();
    let mut command = Command::new("bash");
    command.args([
        "-c",
        &format!(r#"q() {{ "$0" "$@"; echo "[$?]"; }}; {script}"#),
        QUORATE,
    ]);
    command.env("QUORATE_BOOTSTRAP_SERVER", &dev.voters[0].address);
    command.current_dir(work.path());
    let finished = run(command, "", WAIT_TIMEOUT);
    eprintln!("{}", finished.stderr);
    Ok(finished.stdout)
}

#[test]
fn export_keeps_bytes_and_ttls_but_no_locks_and_history_has_only_its_key() -> TestResult {
    let script = r#"
{
  "$0" put a/ '' && "$0" put a/ttl old && "$0" put a/ttl x --ttl 1h && "$0" put a/ttl2 y
  printf '\377' | "$0" put $'a/\377'
  "$0" lock a/job -- "$0" list a/ --json > export.json
  "$0" delete --prefix a/
} > /dev/null
grep -c a/job/heartbeat export.json
q import < export.json
"$0" list a/ --json | sed -E 's/,"(offset|end)":[0-9]+//g'
"$0" get a/ttl --json | grep -cE '"ttl_ms":3600000,"time_left_ms":3[456][0-9]{5},'
"$0" history a/ttl | cut -d' ' -f3-
"$0" history a/ttl --json | grep -c '"timestamp":.*"ttl_ms":3600000'
q history a/t
"$0" list --keys-only --json | q import
q import missing.json
"#;
    let expected = r#"1
4
[0]
{"entries":[{"key":"a/","value":""},{"key":"a/ttl","value":"x","ttl_ms":3600000},\
{"key":"a/ttl2","value":"y"},{"key_hex":"612fff","value_hex":"ff"}]}
1
= old
= x
deleted
= x
2
[5]
[1]
[1]
"#;
    assert_eq!(run_script(script)?, expected.replace("\\\n", ""));
    Ok(())
}

#[test]
fn locked_command_has_the_lock_alone_and_never_outlives_it() -> TestResult {
    let script = r#"
await() { until eval "$1"; do sleep 0.02; done; }
is_gone() { ! grep -qs '^State:.[^Z]' "/proc/$(cat "$1")/status"; }
export Q=$0
echo input | q lock job -- sh -c 'cat; exit 3'
q lock job -- no-such-program
q lock job -- sh -c 'kill -9 $$'
q lock job -- sh -c '$Q put done 1 --if-other "$QUORATE_LOCK_FENCE" > /dev/null'
q lock job -- sh -c 'setsid sleep 600 & echo $! > left'; kill "$(cat left)" && echo stayed

echo "a signal reaches the command, and ends a waiter"
"$0" lock job --ttl 1m -- sh -c 'trap "exit 7" TERM; touch held; while :; do sleep 1; done' &
holder=$!; await '[ -e held ]'
q lock job --no-wait -- echo never
q lock job --timeout 200ms -- echo never
"$0" lock job --owner waiter -- echo never & waiter=$!
await '"$0" list job/ | grep -q waiter'
kill $waiter; wait $waiter; echo "[$?]"
kill $holder; wait $holder; echo "[$?]"

echo "a lost lock ends a grandchild that ignores SIGTERM"
"$0" lock job -- sh -c 'trap "" TERM; sleep 600 & echo $! > new; mv new stubborn; wait' &
holder=$!; await '[ -e stubborn ]'
"$0" delete job/lock > /dev/null; wait $holder; echo "[$?]"; is_gone stubborn && echo ended

echo "the command dies with its holder"
"$0" lock other -- sh -c 'echo $$ > new; mv new orphan; exec sleep 600' &
await '[ -e orphan ]'; kill -9 $!; await 'is_gone orphan'
"#;
    let expected = "input\n[3]\n[127]\n[137]\n[0]\n[0]\nstayed\n\
        a signal reaches the command, and ends a waiter\n[4]\n[4]\n[143]\n[7]\n\
        a lost lock ends a grandchild that ignores SIGTERM\n[10]\nended\n\
        the command dies with its holder\n";
    assert_eq!(run_script(script)?, expected);
    Ok(())
}
