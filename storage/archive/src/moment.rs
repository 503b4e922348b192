//! Finds the runs that have a moment, and warns if that moment may not be the one that was meant.

use crate::chains::{Chain, chain_number_of};
use crate::error::ArchiveError;
use crate::manifest::Manifest;
use crate::time::format_time;

/// How much older than the requested time a run may be without a warning.
const AGE_WITHOUT_WARNING_MS: i64 = 5 * 60 * 1000;

pub(crate) const BAD_FILE_ADVICE: &str = "Get that file from another copy of the archive, or \
    choose another moment. `quorate archive verify` lists those that can be restored";

/// The state of the log that a restore returns to.
#[derive(Clone, Copy, Debug)]
pub enum Moment {
    /// The end of the newest run.
    Newest,
    /// The state before the batch that has this offset.
    BeforeOffset(i64),
    /// The end of the last run that had ended by this time, in milliseconds since the Unix epoch.
    Time(i64),
}

/// The place of a moment in an archive.
#[derive(Debug)]
pub(crate) struct Selection<'a> {
    /// The lists of runs that can restore the moment, each from a base on. The first list is the
    /// best, and the others belong to other chains of the same log. There is at least one.
    pub(crate) sources: Vec<&'a [Manifest]>,
    pub(crate) end_offset: i64,
    pub(crate) warnings: Vec<String>,
}

/// Finds `moment` in `chains`, which must be in order, oldest first.
pub(crate) fn select<'a>(
    chains: &[&'a Chain],
    moment: Moment,
    now_ms: i64,
) -> Result<Selection<'a>, ArchiveError> {
    let time_ms = match moment {
        Moment::BeforeOffset(offset) => return select_offset(chains, offset),
        Moment::Time(time_ms) => time_ms,
        Moment::Newest => i64::MAX,
    };
    let runs = Vec::from_iter(chains.iter().flat_map(|chain| chain.readable_runs()));
    let count = runs.iter().rposition(|run| run.ended_ms <= time_ms);
    let (earlier, later) = runs.split_at(count.map_or(0, |index| index + 1));
    let (mut chosen, next) = (earlier.last().copied(), later.first().copied());
    check_no_run_is_hidden(chains, chosen, next, time_ms)?;
    let mut branch = None;
    if matches!(moment, Moment::Time(_)) {
        branch = branch_until_time(chains, chosen, time_ms);
        chosen = branch.and_then(<[_]>::last).or(chosen);
    }
    let chosen = chosen.ok_or_else(|| {
        let first = next.map_or_else(String::new, |run| format_time(run.ended_ms));
        ArchiveError::Refused(format!(
            "no run had ended by {}. The earliest time is {first}",
            format_time(time_ms)
        ))
    })?;
    let mut warnings = Vec::from_iter(age_warning(chosen, next, time_ms.min(now_ms)));
    // One of two times that are out of order is wrong. A time in the future is the wrong one.
    let is_out_of_order = |run: &&&Manifest| (chosen.ended_ms + 1..=now_ms).contains(&run.ended_ms);
    if let Some(other) = (earlier.iter().rfind(is_out_of_order)).filter(|_| branch.is_none()) {
        let conflict = describe_conflict(other, chosen);
        if matches!(moment, Moment::Time(_)) {
            let text = format!("the time is ambiguous, because {conflict}");
            return Err(ArchiveError::Refused(text));
        }
        if other.chain != chosen.chain {
            warnings.push(format!(
                "this may not be the newest state, because {conflict}"
            ));
        }
    }
    Ok(Selection {
        sources: branch.map_or_else(|| sources_of_run(chains, chosen), |runs| Ok(vec![runs]))?,
        end_offset: chosen.end_offset,
        warnings,
    })
}

/// Returns the refusal of a moment that needs the bad file of `fault`.
fn bad_file_refusal(fault: &ArchiveError) -> ArchiveError {
    ArchiveError::Refused(format!("{fault}. {BAD_FILE_ADVICE}"))
}

impl Chain {
    /// Returns the refusal of a moment after this chain's restorable runs, if a bad file ends them.
    fn fault_error(&self) -> Option<ArchiveError> {
        let last_path = self.runs.last().map(Manifest::path).unwrap_or_default();
        let mut faults = self.faults.range(last_path..);
        faults.next().map(|(_, fault)| bad_file_refusal(fault))
    }

    fn runs_before_offset(&self, offset: i64) -> Option<&[Manifest]> {
        let last = self.runs.iter().position(|run| offset <= run.end_offset)?;
        (self.runs[0].start_offset <= offset).then(|| &self.runs[..=last])
    }
}

/// Refuses a time if a bad file between the runs `chosen` and `next` may have ended by that time
/// with another state. The name of a piece shows whether it has any new records.
fn check_no_run_is_hidden(
    chains: &[&Chain],
    chosen: Option<&Manifest>,
    next: Option<&Manifest>,
    time_ms: i64,
) -> Result<(), ArchiveError> {
    let may_be_meant = |path: &String| {
        let differs_from = |run: &Manifest| {
            chain_number_of(path) != run.chain
                || !path.ends_with(&format!("-{}.piece", run.end_offset))
        };
        chosen.is_none_or(|run| run.ended_ms < time_ms && run.path() < *path && differs_from(run))
            && next.is_none_or(|run| *path < run.path())
    };
    let mut faults = chains.iter().flat_map(|chain| &chain.faults);
    match faults.find(|(path, _)| may_be_meant(path)) {
        Some((_, fault)) => Err(bad_file_refusal(fault)),
        None => Ok(()),
    }
}

/// Returns the runs of a branch up to its last one that had ended by `time_ms`, if that run is
/// closer to the time than `chosen`.
fn branch_until_time<'a>(
    chains: &[&'a Chain],
    chosen: Option<&Manifest>,
    time_ms: i64,
) -> Option<&'a [Manifest]> {
    let is_closer = |run: &Manifest| {
        run.ended_ms <= time_ms && chosen.is_none_or(|chosen| chosen.ended_ms < run.ended_ms)
    };
    let branches = chains.iter().flat_map(|chain| &chain.branches);
    let closer = branches.filter_map(|runs| Some(&runs[..=runs.iter().rposition(is_closer)?]));
    closer.max_by_key(|runs| runs[runs.len() - 1].ended_ms)
}

/// Returns the lists of runs that restore the end of `chosen`, beginning with that of its chain.
fn sources_of_run<'a>(
    chains: &[&'a Chain],
    chosen: &Manifest,
) -> Result<Vec<&'a [Manifest]>, ArchiveError> {
    let own = chains.iter().find(|chain| chain.number == chosen.chain);
    let own = own.expect("the run comes from these chains");
    let index = own.runs.iter().position(|run| run.run == chosen.run);
    let others = (chains.iter()).filter_map(|chain| chain.runs_before_offset(chosen.end_offset));
    let is_same_log =
        |runs: &&[Manifest]| runs[0].chain != chosen.chain && runs[0].timeline == chosen.timeline;
    let mut sources = Vec::from_iter(index.map(|index| &own.runs[..=index]));
    sources.extend(others.filter(is_same_log));
    if sources.is_empty() {
        let text = format!("the archive lacks records before {}", chosen.path());
        return Err(own.fault_error().unwrap_or(ArchiveError::Refused(text)));
    }
    Ok(sources)
}

/// Warns if `chosen` ended long before `wanted_ms`, unless the `next` run shows that nothing was
/// written in between.
fn age_warning(chosen: &Manifest, next: Option<&Manifest>, wanted_ms: i64) -> Option<String> {
    let age_ms = wanted_ms - chosen.ended_ms;
    let state = |run: &Manifest| (run.timeline, run.end_offset);
    if age_ms <= AGE_WITHOUT_WARNING_MS || next.map(state) == Some(state(chosen)) {
        return None;
    }
    let (minutes, hours) = (age_ms / 60_000, age_ms / 3_600_000);
    let age = match hours {
        ..48 => format!("{hours} h {} min", minutes % 60),
        _ => format!("{} days", hours / 24),
    };
    let advice = match next {
        Some(run) => format!(
            "The next run ended at {} with offset {}. --before-offset chooses a state in between",
            format_time(run.ended_ms),
            run.end_offset
        ),
        None => {
            "No later run follows it. If the quorum still runs, update the archive first".into()
        }
    };
    Some(format!(
        "the state is {age} older than the requested time {}, because the last run before that \
         ended at {}. {advice}",
        format_time(wanted_ms),
        format_time(chosen.ended_ms)
    ))
}

/// Describes a run `earlier` that has a later time than the run `later`.
fn describe_conflict(earlier: &Manifest, later: &Manifest) -> String {
    let describe = |run: &Manifest| {
        let time = format_time(run.ended_ms);
        format!(
            "{time} ends at offset {} of chain {}",
            run.end_offset, run.chain
        )
    };
    format!(
        "the archiver's clock went back, its disk was rolled back, or a replaced quorum is still \
         being archived. The run of {}, and a later run of {}. Choose the moment with \
         --before-offset or --chain",
        describe(earlier),
        describe(later)
    )
}

/// Prefers the oldest chain that has the offset, because a later base has later settings.
fn select_offset<'a>(chains: &[&'a Chain], offset: i64) -> Result<Selection<'a>, ArchiveError> {
    let sources =
        Vec::from_iter((chains.iter()).filter_map(|chain| chain.runs_before_offset(offset)));
    let Some(oldest) = sources.first().map(|runs| &runs[0]) else {
        return Err(missing_offset_error(chains, offset));
    };
    // A log that was rolled back later has used the offset again, even if no chain has that state.
    let reuses_offset = |run: &&Manifest| {
        run.chain > oldest.chain && run.history_id == oldest.history_id && offset <= run.end_offset
    };
    let last_runs = chains.iter().filter_map(|chain| chain.runs.last());
    let bases = sources.iter().map(|runs| &runs[0]);
    let mut others = bases.chain(last_runs.filter(reuses_offset));
    if let Some(other) = others.find(|other| other.timeline != oldest.timeline) {
        return Err(ArchiveError::Refused(format!(
            "the logs of the chains {} and {} both have offset {offset}, because the quorum was \
             rolled back between them. Choose one with --chain",
            oldest.chain, other.chain
        )));
    }
    let chosen = &sources[0][sources[0].len() - 1];
    let branches = chains.iter().flat_map(|chain| &chain.branches);
    let mut twins = branches.filter_map(|runs| runs.iter().find(|run| offset <= run.end_offset));
    let twin = twins.find(|run| run.chain == chosen.chain && run.link() != chosen.link());
    let warning = twin.map(|run| {
        format!(
            "the run of {0} also has offset {offset}, but the archiver's disk was rolled back \
             after it. If the quorum was rolled back too, that run has another state, which \
             --time {0} chooses",
            format_time(run.ended_ms)
        )
    });
    Ok(Selection {
        sources,
        end_offset: offset,
        warnings: Vec::from_iter(warning),
    })
}

fn missing_offset_error(chains: &[&Chain], offset: i64) -> ArchiveError {
    let may_have_it = |chain: &&&Chain| chain.runs.last().is_none_or(|run| run.end_offset < offset);
    let mut damaged = chains.iter().rev().filter(may_have_it);
    if let Some(error) = damaged.find_map(|chain| chain.fault_error()) {
        return error;
    }
    let ranges = chains.iter().filter_map(|chain| {
        let (first, last) = chain.runs.first().zip(chain.runs.last())?;
        Some(format!("{} to {}", first.start_offset, last.end_offset))
    });
    let newest_run = chains.iter().rev().find_map(|chain| chain.runs.last());
    let advice = if newest_run.is_some_and(|run| run.end_offset < offset) {
        "Run `quorate archive update` first"
    } else {
        "Choose one of those"
    };
    ArchiveError::Refused(format!(
        "the archive cannot restore the state before offset {offset}, but only before the offsets \
         {}. {advice}",
        Vec::from_iter(ranges).join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chains::tests::{chains_of, continued};

    const HOUR_MS: i64 = 3_600_000;
    const NOW_MS: i64 = 200 * HOUR_MS;

    /// Returns the time of the run that restores `moment`, and the warnings.
    fn selected(chains: &[Chain], moment: Moment) -> Result<(i64, String), String> {
        let selection = select(&Vec::from_iter(chains), moment, NOW_MS);
        let selection = selection.map_err(|error| error.to_string())?;
        let run = selection.sources[0].last().unwrap();
        Ok((run.ended_ms, selection.warnings.concat()))
    }

    #[test]
    fn time_is_ambiguous_only_for_a_run_that_ended_before_an_earlier_one() {
        // The clock was far ahead in the second run, and behind in the fourth.
        let ends = [(1, 10), (2, 2 * NOW_MS), (3, 30), (4, 25), (5, 50)];
        let chains = chains_of(&continued(&[], &ends), &[]);
        let at = |time_ms| selected(&chains, Moment::Time(time_ms)).map(|(ms, _)| ms);
        assert_eq!([at(20), at(60)], [Ok(10), Ok(50)]);
        assert!(at(40).unwrap_err().contains("ambiguous"));
    }

    #[test]
    fn old_run_gets_a_warning_unless_the_next_one_has_the_same_state() {
        let ends = [(5, HOUR_MS), (5, 10 * HOUR_MS), (9, 100 * HOUR_MS)];
        let chains = chains_of(&continued(&[], &ends), &[]);
        let warning = |moment| selected(&chains, moment).unwrap().1;
        assert_eq!(warning(Moment::Time(9 * HOUR_MS)), "");
        assert_eq!(warning(Moment::Time(10 * HOUR_MS + 120_000)), "");
        assert_eq!(warning(Moment::BeforeOffset(7)), "");
        let between = warning(Moment::Time(12 * HOUR_MS));
        assert!(between.contains("2 h 0 min older") && between.contains("with offset 9"));
        assert!(warning(Moment::Newest).contains("4 days older"));
    }

    #[test]
    fn unreadable_piece_blocks_a_time_only_if_it_has_records() {
        let runs = continued(&[], &[(5, 10), (5, 20), (7, 30), (9, 40), (9, 50)]);
        for (bad, expected) in [
            (1, [Some(10), Some(30), Some(50)]),
            (3, [Some(20), None, None]),
            (4, [Some(20), Some(30), Some(40)]),
        ] {
            let chains = chains_of(&runs, &[&runs[bad]]);
            let at = |moment| selected(&chains, moment).ok().map(|(ms, _)| ms);
            let moments = [Moment::Time(25), Moment::Time(35), Moment::Newest];
            assert_eq!(moments.map(at), expected, "piece {bad}");
        }
    }

    #[test]
    fn time_chooses_an_abandoned_run_and_an_offset_mentions_it() {
        let old = continued(&[], &[(5, 10), (6, 20), (7, 30), (8, 40)]);
        let new = continued(&old[..2], &[(12, 60)]);
        let chains = chains_of(&[old, new].concat(), &[]);
        let at = |moment| selected(&chains, moment).unwrap();
        let times = [25, 35, 55, 65].map(|time_ms| at(Moment::Time(time_ms)).0);
        assert_eq!(times, [20, 30, 40, 60]);
        assert_eq!(at(Moment::BeforeOffset(6)), (20, String::new()));
        assert!(at(Moment::BeforeOffset(8)).1.contains("rolled back"));
    }
}
