//! Selects the loads of a comparison, and runs them in order.

use crate::measure::Outcome;
use crate::measure::plan::OPEN_LOOP_CLIENTS;
use crate::measure::sweep::summary::Load;
use crate::measure::sweep::{Subject, Sweep};

/// Parses one value of `--loads`.
pub(super) fn parse(text: &str) -> Result<Load, String> {
    let number = |text: &str, max: usize| {
        let number = text
            .parse::<usize>()
            .ok()
            .filter(|number| (1..=max).contains(number));
        number.ok_or_else(|| {
            format!("{text:?} is no number from 1 to {max}. Give loads such as 64, 64x16 or 500/s")
        })
    };
    if let Some(rate) = text.strip_suffix("/s") {
        return Ok(Load::Open(number(rate, 10_000_000)? as u32));
    }
    let (clients, connections) = text.split_once('x').unwrap_or((text, "1"));
    let clients = number(clients, OPEN_LOOP_CLIENTS)?;
    Ok(Load::Closed(clients, number(connections, clients.min(16))?))
}

/// Returns the loads of a full comparison, whose open loops have `rates` and `connections`.
pub(super) fn default_loads(rates: &[u32], connections: usize) -> Vec<Load> {
    let mut loads = Vec::from([1024, 64, 1].map(|clients| Load::Closed(clients, 1)));
    if !matches!(connections, 1 | 16) {
        loads.push(Load::Closed(1024, connections));
    }
    loads.extend(rates.iter().copied().map(Load::Open));
    // These come last, because Aeron keeps polling closed sessions for some seconds.
    loads.extend([64, 1024].map(|clients| Load::Closed(clients, 16)));
    loads
}

/// Measures `loads`. Neighbouring open loops form one series of rising rates on `connections`.
pub(super) fn run(
    sweep: &mut Sweep,
    subjects: &[Subject<'_>],
    loads: &[Load],
    connections: usize,
) -> Outcome<()> {
    let mut rates = Vec::new();
    for load in loads {
        match *load {
            Load::Open(rate) => rates.push(rate),
            Load::Closed(clients, own_connections) => {
                sweep.run_open_loops(&std::mem::take(&mut rates), subjects, connections)?;
                sweep.run_closed_loop(subjects, clients, own_connections)?;
            }
        }
    }
    sweep.run_open_loops(&rates, subjects, connections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_is_a_rate_or_a_number_in_flight_with_optional_connections() {
        assert_eq!(parse("1024"), Ok(Load::Closed(1024, 1)));
        assert_eq!(parse("64x16"), Ok(Load::Closed(64, 16)));
        assert_eq!(parse("5000/s"), Ok(Load::Open(5000)));
        for wrong in ["", "0", "0/s", "5000", "64x", "64x17", "2x4", "64x2/s"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
