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
