//! Tests of the decision how a member starts, without any process or file.

use quorate_etcd::start::decision::{StartAction, StartFacts, choose_start_action};

/// Returns the action for the facts whose names are in `words`. All other facts are false.
fn action(words: &str) -> StartAction {
    let mut facts = StartFacts::default();
    for word in words.split_whitespace() {
        match word {
            "forced" => facts.is_forced = true,
            "removed" => facts.is_removed = true,
            "first" => facts.is_first_start = true,
            "joins" => facts.joins = true,
            "backup" => facts.has_backup = true,
            "copy" => facts.is_copy = true,
            _ => panic!("{word} is no fact"),
        }
    }
    choose_start_action(facts)
}

#[test]
fn removed_member_exits_unless_it_is_forced() {
    assert_eq!(action("removed"), StartAction::ExitAsRemoved);
    assert_eq!(action("removed copy"), StartAction::ExitAsRemoved);
    assert_eq!(action("removed forced"), StartAction::Open);
    assert_eq!(action("removed forced copy"), StartAction::RecoverCopyAlone);
}

#[test]
fn only_an_unforced_first_start_without_data_bootstraps() {
    assert_eq!(action("first"), StartAction::Bootstrap);
    assert_eq!(action("first backup"), StartAction::Open);
    assert_eq!(action("first forced"), StartAction::Open);
    assert_eq!(action(""), StartAction::Open);
}

#[test]
fn member_joins_only_at_its_first_start() {
    assert_eq!(action("first joins"), StartAction::Join);
    assert_eq!(action("first joins forced"), StartAction::Join);
    assert_eq!(action("joins"), StartAction::Open);
}

#[test]
fn forced_restore_drops_the_other_members_even_if_told_to_join() {
    assert_eq!(action("first backup forced"), StartAction::RestoreAlone);
    assert_eq!(
        action("first backup forced joins"),
        StartAction::RestoreAlone
    );
    assert_eq!(action("backup forced"), StartAction::Open);
}

#[test]
fn copy_waits_for_its_peers_unless_it_is_forced() {
    assert_eq!(action("copy"), StartAction::ResolveCopy);
    assert_eq!(action("copy joins"), StartAction::ResolveCopy);
    assert_eq!(action("copy forced"), StartAction::RecoverCopyAlone);
}
