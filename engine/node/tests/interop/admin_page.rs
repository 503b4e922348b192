//! Tests the admin listener's web page in a real browser, with a working quorum, without a leader,
//! and while the node is down.

#![allow(clippy::disallowed_methods)] // tests have their own time

use crate::common::{Browser, FailureDetection, Load, TestResult, voters, wait_for};

fn wait_for_text(browser: &Browser, selector: &str, words: &str) {
    let what = format!("{words:?} in {selector} (is {:?})", browser.text(selector));
    wait_for(&what, || {
        browser.text(selector).contains(words).then_some(())
    });
}

/// Returns the cell texts in one column of the replica table.
fn column(browser: &Browser, number: usize) -> Vec<String> {
    let script = format!(
        "return [...document.querySelectorAll('#replicas td:nth-child({number})')]\
         .map(cell => cell.innerText);"
    );
    let cells = browser.run(&script);
    let cells = cells.as_array().cloned().unwrap_or_default();
    cells
        .iter()
        .filter_map(|cell| cell.as_str().map(str::to_owned))
        .collect()
}

#[test]
fn status_page_shows_the_live_quorum_and_its_problems() -> TestResult {
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let leader = voters.leader()?.leader_id;
    let follower = leader % 3 + 1;
    let browser = Browser::start();

    // Check the leader's page under load.
    let load = Load::start(&voters.bootstrap(), 2);
    browser.open(&format!("http://{}/", voters.admin_address(leader)));
    wait_for_text(&browser, "#badge", "ready");
    wait_for_text(&browser, "#node", &format!("node {leader}"));
    wait_for_text(&browser, "#leader", "this node");
    wait_for_text(&browser, "#latency-name", "Commit latency");
    wait_for_text(&browser, "#latency", "99 %:");
    wait_for("both followers follow, and hardly lag", || {
        let following = column(&browser, 2);
        let following = following.iter().filter(|state| state.contains("follows"));
        (following.count() == 2 && column(&browser, 6).iter().any(|ago| ago.contains("ms ago")))
            .then_some(())
    });
    wait_for("both lines are plotted", || {
        let paths = "return document.querySelectorAll('#latency-plot path').length;";
        (browser.run(paths).as_u64() >= Some(2)).then_some(())
    });
    wait_for("some seconds of history", || {
        (browser.run("return state.samples.length;").as_u64() > Some(8)).then_some(())
    });
    wait_for_text(&browser, "#loop-rows", "raft");
    browser.picture("leader-light");
    browser.prefer("dark");
    browser.picture("leader-dark");
    browser.prefer("light");
    browser.resize(420, 900);
    browser.picture("leader-narrow");
    let overflow = "return document.documentElement.scrollWidth - innerWidth;";
    assert!(
        browser.run(overflow).as_i64() <= Some(0),
        "wider than a telephone"
    );
    browser.resize(1160, 1060);
    assert_eq!(browser.complaints(), Vec::<String>::new());

    // A follower's page must also show the leader's view of the quorum.
    browser.open(&format!("http://{}/", voters.admin_address(follower)));
    wait_for_text(&browser, "#leader", &format!("node {leader}"));
    wait_for_text(&browser, "#view", "as the leader sees them");
    wait_for_text(&browser, "#latency-name", "Flush latency");
    wait_for("every log end is known", || {
        let ends = column(&browser, 4);
        (ends.len() == 3 && ends.iter().all(|end| end != "-")).then_some(())
    });
    browser.picture("follower");
    assert_eq!(load.finish().failed, Vec::<String>::new());

    // Check the page after the majority is lost.
    voters.kill_all(&voters.others(follower))?;
    wait_for_text(&browser, "#badge", "no majority");
    wait_for_text(&browser, "#notice", "reaches only 1 of 3 voters");
    wait_for_text(&browser, "#leader", "none");
    wait_for_text(&browser, "#view", "as far as this node knows");
    let states = column(&browser, 2).concat();
    assert_eq!(states.matches("not responding").count(), 2, "{states}");
    browser.picture("no-leader");
    assert_eq!(browser.complaints(), Vec::<String>::new());

    // While the node is down, the page must keep showing the last known state.
    voters.kill(follower)?;
    wait_for_text(&browser, "#badge", "no response");
    wait_for_text(&browser, "#notice", "does not respond");
    assert_eq!(column(&browser, 1).len(), 3);
    browser.picture("down");

    // The page must reconnect without a reload.
    voters.start(follower)?;
    wait_for_text(&browser, "#badge", "no majority");
    Ok(())
}
