//! Runs the programs of `docs/recipes.md` as processes. All languages must give the same results.

#[path = "../../../../client/examples/cache.rs"]
mod cache;
#[path = "../../../../client/examples/configuration.rs"]
mod configuration;
#[path = "../../../../client/examples/controller.rs"]
mod controller;
#[path = "../../../../client/examples/counter.rs"]
mod counter;
#[path = "../../../../client/examples/election.rs"]
mod election;
#[path = "../../../../client/examples/service.rs"]
mod service;

use crate::common::keys::{client_of, set_policy};
use crate::common::{Deadline, TestResult, WAIT_TIMEOUT, read_all, run, voter, voters, wait_for};
use crate::interop::program::Program;
use crate::interop::toolchain::{Toolchain, with};
use quorate_client::{Client, KeyError, Write};
use quorate_testbed::Voters;
use rustix::process::Signal;
use std::error::Error;
use std::process::{self, Command};
use std::time::Duration;
use std::{env, fs, thread};

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");
/// The environment variable that tells a child process to run a Rust example.
const EXAMPLE: &str = "QUORATE_RUN_EXAMPLE";
/// The number of increments that each counter program makes.
const INCREMENTS: usize = 5;

/// Returns a factory for commands that run the example `main`. To avoid a second build, the command
/// re-runs the calling test, and in that child process this function calls `main` and exits.
fn rust(main: fn() -> Result<(), Box<dyn Error>>) -> impl Fn() -> Command {
    if env::var_os(EXAMPLE).is_some() {
        main().expect("the example succeeds");
        process::exit(0);
    }
    let test = thread::current().name().expect("a test").to_owned();
    move || {
        let mut command = Command::new(env::current_exe().expect("this program"));
        command.env(EXAMPLE, "1");
        with(command, &["--quiet", "--nocapture", "--exact", &test])
    }
}

fn python(file: &str) -> impl Fn() -> Command {
    let path = format!("{DOCS}/recipes/python/{file}");
    move || with(Command::new("python3"), &["-B", &path])
}

fn start(mut command: Command, voter: &Voters) -> Program {
    command.env("QUORATE_BOOTSTRAP_SERVER", voter.bootstrap());
    let urls = voter
        .ids()
        .map(|id| format!("http://{}", voter.http_address(id)));
    command.env("QUORATE_URLS", Vec::from_iter(urls).join(","));
    Program::start(command, &[])
}

/// Waits until a program exits, and returns its output without the test harness's lines.
fn output(program: Program) -> Vec<String> {
    let (mut lines, _) = program.finish();
    lines.retain(|line| !line.is_empty() && line != "running 1 test");
    lines
}

async fn quorum() -> TestResult<(Voters, Client)> {
    let voter = voter().http().start()?;
    let client = client_of(&voter).await?;
    Ok((voter, client))
}

#[tokio::main(flavor = "current_thread")]
async fn check_configuration(program: impl Fn() -> Command) -> TestResult {
    let (voter, client) = quorum().await?;
    let printed = output(start(program(), &voter));
    let entry = client.get("config/color").await?.entry.expect("a default");
    assert_eq!(printed, [format!("blue at offset {}", entry.offset)]);
    let offset = client.put("config/color", "green").await?;
    let printed = output(start(program(), &voter));
    assert_eq!(printed, [format!("green at offset {offset}")]);
    Ok(())
}

fn count_of(value: &[u8]) -> TestResult<usize> {
    Ok(str::from_utf8(value)?
        .split(' ')
        .next()
        .unwrap_or_default()
        .parse()?)
}

/// Lets the program create the counter, and then races it until one of its writes is refused or it
/// exits. Asserts that no increment is lost or repeated.
#[tokio::main(flavor = "current_thread")]
async fn check_counter(command: Command, key: &str) -> TestResult {
    let (voter, client) = quorum().await?;
    let mut program = start(command, &voter);
    let mut counts = Vec::new();
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let mut last_own = None;
    while program.is_running() {
        deadline.check("the program ends, or is refused");
        let found = client.get(key).await?;
        let Some(entry) = &found.entry else {
            // This is the polling interval, because `wait_for` cannot await.
            tokio::time::sleep(Duration::from_millis(1)).await;
            continue;
        };
        let count = count_of(&entry.value)? + 1;
        let write = Write::put(key, count.to_string()).only_if(found.unchanged());
        let offset = match client.write(&[write]).await {
            Err(KeyError::ConditionFailed(_)) => continue,
            result => result?,
        };
        counts.push(count);
        // An offset gap between two consecutive increments of the test means that the program was
        // refused.
        if last_own.replace(offset) == Some(entry.offset) && offset.0 > entry.offset.0 + 1 {
            break;
        }
    }
    let printed = output(program);
    assert_eq!(printed.len(), INCREMENTS, "{printed:?}");
    for line in printed {
        counts.push(line.parse()?);
    }
    counts.sort_unstable();
    assert_eq!(counts, Vec::from_iter(1..=counts.len()));
    let values = read_all(&voter.bootstrap())
        .into_iter()
        .flat_map(|record| record.value);
    let stored: TestResult<Vec<_>> = values.map(|value| count_of(&value)).collect();
    assert_eq!(stored?, counts);
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn check_controller(program: impl Fn() -> Command) -> TestResult {
    let (voter, client) = quorum().await?;
    let mut first = start(program(), &voter);
    let old = first.wait_for_line("elected with token ");
    first.signal(Signal::STOP);
    let mut second = start(program(), &voter);
    let new = second.wait_for_line("elected with token ");
    first.signal(Signal::CONT);
    assert_eq!(
        output(first),
        [&format!("elected with token {old}"), "fenced"]
    );

    let lock = client.get("controller/lock").await?.entry.expect("a lock");
    assert_eq!(lock.offset.to_string(), new);
    let mut heartbeats = client.watch("controller/heartbeat", None).await?;
    tokio::time::timeout(WAIT_TIMEOUT, heartbeats.next()).await??;
    for record in read_all(&voter.bootstrap()) {
        // The heartbeats and the queue of the Rust client's lock do not hold the owner's name.
        let begins = |bytes: &Option<Vec<u8>>, start: &[u8]| {
            bytes.as_ref().is_some_and(|bytes| bytes.starts_with(start))
        };
        if begins(&record.value, b"2000 ") || begins(&record.key, b"controller/.waiters") {
            continue;
        }
        let is_of_second = record.value.as_deref() == Some(&lock.value[..]);
        assert_eq!(is_of_second, record.offset >= lock.offset.0, "{record:?}");
    }
    Ok(())
}

/// Checks two instances of a cache program. `following` must see each change. `lagging` is
/// suspended until a tombstone has expired, and must then print `relisted` with the keys.
#[tokio::main(flavor = "current_thread")]
async fn check_cache(following: Command, lagging: Command, relisted: &str) -> TestResult {
    let expect = |cache: &mut Program, line: &str| {
        cache.wait_until(line, |lines| lines.last().is_some_and(|last| last == line));
    };
    let (mut voter, client) = quorum().await?;
    client.put("config/a", "1").await?;
    client.put("other", "1").await?;
    client.put(b"config/\xff", b"\xfe").await?;
    client.delete(b"config/\xff").await?;
    let mut cache = start(following, &voter);
    expect(&mut cache, "listed config/a=1");
    client.put("config/b", "2").await?;
    expect(&mut cache, "changed config/a=1 config/b=2");
    client.delete("config/a").await?;
    expect(&mut cache, "changed config/b=2");

    cache = start(lagging, &voter);
    expect(&mut cache, "listed config/b=2");
    cache.signal(Signal::STOP);
    // The restart aborts the pending Fetch, which could otherwise deliver the tombstone.
    voter.stop(1)?;
    voter.restart(1)?;
    let tombstone = client.delete("config/b").await?;
    // The last record of a log never expires.
    client.put("config/c", "3").await?;
    set_policy(&voter, &["cleanup.policy=compact", "delete.retention.ms=0"]).expect_success();
    let next = async || {
        client
            .watch("", Some(tombstone))
            .await?
            .allow_skips()
            .next()
            .await
    };
    let deadline = Deadline::after(WAIT_TIMEOUT);
    while !matches!(
        tokio::time::timeout(WAIT_TIMEOUT, next()).await?,
        Err(KeyError::ListAgain(_))
    ) {
        deadline.check("the tombstone expires");
        // This is the polling interval, because `wait_for` cannot await.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    cache.signal(Signal::CONT);
    expect(&mut cache, &format!("{relisted} config/c=3"));
    Ok(())
}

#[test]
fn rust_put_if_absent_recipe_overwrites_no_value() -> TestResult {
    check_configuration(rust(configuration::main))
}

#[test]
fn python_put_if_absent_recipe_overwrites_no_value() -> TestResult {
    check_configuration(python("configuration.py"))
}

#[test]
fn rust_counter_recipe_counts_each_increment_once() -> TestResult {
    check_counter(rust(counter::main)(), "counter")
}

#[test]
fn python_counter_recipe_counts_each_increment_once() -> TestResult {
    check_counter(python("counter.py")(), "counter")
}

#[test]
fn java_counter_recipe_counts_each_increment_once() -> TestResult {
    let source = format!("{DOCS}/recipes/java/Counter.java");
    check_counter(with(Command::new("java"), &[source]), "counter")
}

#[test]
fn go_counter_recipe_counts_each_increment_once() -> TestResult {
    check_counter(Toolchain::GoRecipe.prepare().command("counter"), "counter")
}

#[test]
fn rust_controller_is_fenced_after_a_pause() -> TestResult {
    check_controller(rust(controller::main))
}

#[test]
fn python_controller_is_fenced_after_a_pause() -> TestResult {
    check_controller(python("controller.py"))
}

#[test]
fn rust_cache_recipe_watches_changes_and_relists() -> TestResult {
    let program = rust(cache::main);
    check_cache(program(), program(), "changed")
}

#[test]
fn python_cache_recipe_watches_changes_and_relists() -> TestResult {
    let program = python("cache.py");
    check_cache(program(), program(), "listed")
}

/// Waits until exactly one of `copies` leads, with a token above `token`. Updates `token`, and
/// removes that copy.
fn take_leader(copies: &mut Vec<Program>, token: &mut i64) -> Program {
    let current_token = |copy: &Program| -> Option<i64> {
        let role = copy
            .lines()
            .into_iter()
            .rfind(|line| !line.contains("changes"))?;
        role.strip_prefix("leading with token ")?.parse().ok()
    };
    let (index, next) = wait_for("exactly one new leader", || {
        let numbered = copies.iter().enumerate();
        let mut leaders = numbered.filter_map(|(index, copy)| Some((index, current_token(copy)?)));
        leaders
            .next()
            .filter(|(_, next)| *next > *token && leaders.next().is_none())
    });
    *token = next;
    copies.remove(index)
}

#[test]
fn controller_recipe_reelects_one_leader_after_kill_pause_sigint_and_outage() -> TestResult {
    let program = rust(election::main);
    let mut voters = voters(3).http().start()?;
    let mut copies = Vec::from([(); 3].map(|()| start(program(), &voters)));
    let mut token = 0;

    take_leader(&mut copies, &mut token).stop();
    copies.push(start(program(), &voters));

    let paused = take_leader(&mut copies, &mut token);
    paused.signal(Signal::STOP);
    let interrupted = take_leader(&mut copies, &mut token);
    paused.signal(Signal::CONT);
    copies.push(paused);

    interrupted.signal(Signal::INT);
    interrupted.finish();
    copies.push(start(program(), &voters));

    let mut leader = take_leader(&mut copies, &mut token);
    for id in 1..=3 {
        voters.kill(id)?;
    }
    let stands_by = |lines: &[String]| lines.last().is_some_and(|line| line == "standing by");
    leader.wait_until("the leader steps down", stands_by);
    copies.push(leader);
    voters.start_all()?;

    let leader = take_leader(&mut copies, &mut token);
    run(
        voters.client(&["put", "config/color", "blue"]),
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    for mut copy in copies.into_iter().chain([leader]) {
        assert!(copy.wait_for_line("1 changes").contains("blue"));
    }
    Ok(())
}

/// The Rust owner's TTL is far longer than the time for which the Python contender waits.
#[tokio::test(flavor = "multi_thread")]
async fn python_and_rust_contenders_never_hold_one_lock_together() -> TestResult {
    let (voter, client) = quorum().await?;
    let lock = client
        .lock("controller", "rust", Duration::from_secs(30))
        .await?;
    let mut contender = start(python("controller.py")(), &voter);
    let mut heartbeats = client
        .watch("controller/.waiters/", Some(lock.token()))
        .await?;
    // Ten heartbeats of the waiter take three times its own TTL.
    for _ in 0..10 {
        tokio::time::timeout(WAIT_TIMEOUT, heartbeats.next()).await??;
    }
    assert!(lock.is_held() && contender.lines().is_empty());
    lock.release().await?;
    let token = contender.wait_for_line("elected with token ");
    let owner = client.lock_owner("controller").await?.expect("an owner");
    assert_eq!(owner.token.to_string(), token);
    assert!(
        client
            .try_lock("controller", "rust", Duration::from_secs(30))
            .await?
            .is_none()
    );
    Ok(())
}

#[test]
fn python_workers_see_each_other_until_one_dies() -> TestResult {
    let voter = voter().http().start()?;
    let [mut first, second] = [(); 2].map(|()| start(python("worker.py")(), &voter));
    let shows = |count: usize| {
        move |lines: &[String]| {
            lines
                .last()
                .is_some_and(|it| it.split(' ').count() == 1 + count)
        }
    };
    first.wait_until("both workers", shows(2));
    second.stop();
    first.wait_until("one worker", shows(1));
    Ok(())
}

/// Compares each code block with the last file that the page links to before the block.
#[test]
fn each_documented_excerpt_matches_its_recipe_source() -> TestResult {
    let page = fs::read_to_string(format!("{DOCS}/recipes.md"))?;
    let parts: Vec<&str> = page.split("```").collect();
    assert!(parts.len() > 1, "the page has no code");
    for [text, block] in parts.as_chunks().0 {
        let (_, link) = text.rsplit_once("](").expect("a link before the code");
        let (file, _) = link.split_once(')').expect("the end of the link");
        let source = fs::read_to_string(format!("{DOCS}/{file}"))?;
        let is_part = (0..=16).any(|depth| {
            let indent = |line| format!("\n{:depth$}{line}", "");
            let excerpt: String = block.lines().skip(1).map(indent).collect();
            source.contains(&(excerpt + "\n"))
        });
        assert!(is_part, "{file} lacks this excerpt: {block}");
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn check_service(program: impl Fn() -> Command) -> TestResult {
    let (voter, client) = quorum().await?;
    let mut first = start(program(), &voter);
    first.wait_for_line("stored jobs ");
    let mut second = start(program(), &voter);
    let mut members = client.follow_members("copies/");
    while tokio::time::timeout(WAIT_TIMEOUT, members.next())
        .await??
        .len()
        < 2
    {}
    first.signal(Signal::TERM);
    first.finish();
    second.wait_for_line("stored jobs ");
    second.signal(Signal::TERM);
    second.finish();
    let left = client.list("").await?.entries;
    assert!(left.iter().all(|entry| entry.key.starts_with(b"jobs/")));
    Ok(())
}

#[test]
fn rust_service_hands_over_on_sigterm_and_leaves_only_its_jobs() -> TestResult {
    check_service(rust(service::main))
}
