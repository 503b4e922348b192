//! Derives the sentences of the report on gray failures from its figures.

use crate::commands::local_quorum::failover::defect::Defect;
use crate::commands::local_quorum::failover::figures::Figures;
use crate::measure::statistics::format_number;
use crate::measure::table;
use crate::systems::routed::quorum::System;

/// The factor by which etcd must be better to count as ahead. Each figure is from a single run.
const LOSS_FACTOR: f64 = 1.25;

/// The least difference that counts, in the unit of the figure.
const LOSS_DIFFERENCE: f64 = 1.0;

/// Returns the sentence for the front page, which counts the leader's defects that have healed.
pub(super) fn headline(rows: &[Figures]) -> Option<String> {
    let of_leader = |system| {
        let rows = rows.iter();
        rows.filter(move |row| row.system == system && row.defect.is_of_leader())
    };
    let healing_times = |system| of_leader(system).filter_map(|row| row.healed_after_s);
    let seconds = of_leader(System::Quorate).next()?.seconds;
    let within = healing_times(System::Quorate)
        .max()
        .filter(|most| *most > 0);
    Some(format!(
        "**Under {} of {} lasting defects of the leader, Quorate's median is back within twice \
         the healthy one{}.** In runs of {seconds} s, that holds for {} with `quorate-etcd`, and \
         for {} with etcd. [The report](defects.md) has each defect, and where etcd is ahead.",
        healing_times(System::Quorate).count(),
        of_leader(System::Quorate).count(),
        within.map_or(String::new(), |most| format!(" after at most {most} s")),
        healing_times(System::QuorateEtcd).count(),
        healing_times(System::Etcd).count(),
    ))
}

/// Returns a warning if the machine was disturbed before some defects, and otherwise nothing. A
/// high healthy p50 raises the bar for a slow second, so a quorum could seem to have healed.
pub(super) fn disturbance_warning(rows: &[Figures]) -> String {
    // The flood runs on other disks, so its healthy p50 is not comparable.
    let comparable = || rows.iter().filter(|row| row.defect != Defect::Flood);
    let is_disturbed = |row: &&Figures| {
        let of_system = comparable().filter(|other| other.system == row.system);
        let mut healthy_ms = of_system.filter_map(|other| other.before_p50_ms);
        healthy_ms.any(|other| row.before_p50_ms.is_none_or(|own| own > 2.0 * other))
    };
    let defects = table::distinct(comparable().filter(is_disturbed).map(|row| row.defect));
    if defects.is_empty() {
        return String::new();
    }
    format!(
        "**The machine was disturbed, so these results are doubtful: {}.** Before the defect, a \
         system's p50 was more than twice its lowest on this page.\n\n",
        Vec::from_iter(defects.into_iter().map(Defect::label)).join("; ")
    )
}

/// Returns a list with the main result of each system under each defect.
pub(super) fn by_defect(rows: &[Figures]) -> String {
    let mut text = String::new();
    for of_defect in rows.chunk_by(|one, next| one.defect == next.defect) {
        let (initial, rest) = of_defect[0].defect.label().split_at(1);
        let results = Vec::from_iter(of_defect.iter().map(main_result)).join(" ");
        text += &format!("- **{}{rest}.** {results}\n", initial.to_uppercase());
    }
    text
}

fn main_result(row: &Figures) -> String {
    let p50 = |ms: Option<f64>| match ms {
        Some(ms) => format!("a p50 of {} ms", format_number(ms, 2)),
        None => "no commit".to_owned(),
    };
    let result = match (row.defect, row.above_50_ms_percent, row.flood_mb_per_s) {
        (Defect::None, ..) => p50(row.during_p50_ms),
        (Defect::LanLoss, Some(percent), _) => format!("{percent:.1} % of the commits above 50 ms"),
        (_, _, Some(rate)) => format!(
            "{} at the end, with a flood of {rate:.1} MB/s",
            p50(row.end_p50_ms)
        ),
        _ => format!("{}, with {} at the end", row.healing(), p50(row.end_p50_ms)),
    };
    format!("{}: {result}.", row.system.name())
}

/// Returns a list of the figures in which etcd is ahead of one of our servers.
pub(super) fn losses(rows: &[Figures]) -> String {
    let mut text = String::new();
    for etcd in rows.iter().filter(|row| row.system == System::Etcd) {
        for own in rows.iter().filter(|row| row.defect == etcd.defect) {
            let figures = figures_behind(own, etcd).join("; ");
            if !figures.is_empty() {
                let (name, defect) = (own.system.name(), own.defect.label());
                text += &format!("- {name}, {defect}: {figures}.\n");
            }
        }
    }
    if text.is_empty() {
        text += "No figure of etcd is that much better.\n";
    }
    text
}

/// Describes each figure of `own` that is clearly worse than that of `etcd`.
fn figures_behind(own: &Figures, etcd: &Figures) -> Vec<String> {
    let is_clearly_above =
        |one: f64, other: f64| one > other * LOSS_FACTOR && one - other >= LOSS_DIFFERENCE;
    let mut behind = Vec::new();
    for ((name, unit, ours), (_, _, theirs)) in costs(own).into_iter().zip(costs(etcd)) {
        let Some(theirs) = theirs else { continue };
        if ours.is_none_or(|ours| is_clearly_above(ours, theirs)) {
            let format = |value| format!("{} {unit}", format_number(value, 3));
            let ours = ours.map_or("none".to_owned(), format);
            behind.push(format!("{name} ({ours} against {})", format(theirs)));
        }
    }
    if let (Some(ours), Some(theirs)) = (own.flood_mb_per_s, etcd.flood_mb_per_s)
        && is_clearly_above(theirs, ours)
    {
        behind.push(format!(
            "the flood's rate ({ours:.1} against {theirs:.1} MB/s)"
        ));
    }
    behind
}

/// Returns the name, unit and value of each figure for which lower is better. A missing value is
/// the worst, because it means that the quorum did not commit or did not heal.
fn costs(row: &Figures) -> [(&'static str, &'static str, Option<f64>); 7] {
    [
        ("p50 during the defect", "ms", row.during_p50_ms),
        ("p99 during the defect", "ms", row.during_p99_ms),
        ("p50 at the end", "ms", row.end_p50_ms),
        ("p99 at the end", "ms", row.end_p99_ms),
        ("commits above 50 ms", "%", row.above_50_ms_percent),
        ("longest pause", "ms", Some(row.longest_pause_ms)),
        ("time until healed", "s", row.healed_after_s.map(f64::from)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(system: System, end_p50_ms: f64, healed_after_s: Option<i32>) -> Figures {
        Figures {
            defect: Defect::Delay,
            system,
            seconds: 40,
            final_seconds: 10,
            before_p50_ms: Some(2.0),
            before_p99_ms: Some(5.0),
            during_p50_ms: Some(100.0),
            during_p99_ms: Some(110.0),
            end_p50_ms: Some(end_p50_ms),
            end_p99_ms: Some(110.0),
            commits: 4000,
            above_50_ms_percent: Some(60.0),
            longest_pause_ms: 100.0,
            elections: 0,
            has_other_leader: false,
            healed_after_s,
            flood_mb_per_s: None,
        }
    }

    #[test]
    fn only_figures_in_which_etcd_is_clearly_ahead_are_losses() {
        let rows = [
            row(System::Quorate, 100.0, None),
            row(System::QuorateEtcd, 4.9, Some(2)),
            row(System::Etcd, 4.0, Some(9)),
        ];
        assert_eq!(
            losses(&rows),
            "- Quorate, the leader's links take 100 ms more: p50 at the end (100 ms against 4 ms); \
             time until healed (none against 9 s).\n"
        );
    }

    #[test]
    fn a_high_p50_before_a_defect_causes_a_warning() {
        let with_healthy_p50 = |ms| Figures {
            defect: Defect::Loss,
            before_p50_ms: Some(ms),
            ..row(System::Etcd, 2.0, None)
        };
        let warning =
            |ms| disturbance_warning(&[row(System::Etcd, 2.0, None), with_healthy_p50(ms)]);
        assert_eq!(warning(4.0), "");
        assert!(warning(4.1).contains("doubtful: the leader's links lose 10 %.**"));
    }

    #[test]
    fn the_headline_counts_only_quorums_that_have_healed() {
        let rows = [
            row(System::Quorate, 2.0, Some(14)),
            row(System::Quorate, 100.0, None),
            row(System::Etcd, 100.0, None),
        ];
        let text = headline(&rows).unwrap();
        for part in ["Under 1 of 2 ", "at most 14 s", "for 0 with etcd"] {
            assert!(text.contains(part), "{text}");
        }
        assert_eq!(headline(&[]), None);
    }
}
