//! Collects the per-round values of named metrics for several systems.

use super::statistics::median;
use super::{Outcome, output};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(crate) struct Series {
    pub(crate) system: String,
    pub(crate) figure: String,
    pub(crate) rounds: Vec<f64>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RoundResults(pub(crate) Vec<Series>);

impl RoundResults {
    pub(crate) fn add(&mut self, system: &str, figure: &str, value: f64) {
        match self
            .0
            .iter_mut()
            .find(|one| one.system == system && one.figure == figure)
        {
            Some(series) => series.rounds.push(value),
            None => self.0.push(Series {
                system: system.into(),
                figure: figure.into(),
                rounds: vec![value],
            }),
        }
    }

    pub(crate) fn values(&self, system: &str, figure: &str) -> &[f64] {
        let series = self
            .0
            .iter()
            .find(|one| one.system == system && one.figure == figure);
        series.map_or(&[], |series| &series.rounds)
    }

    pub(crate) fn print(&self, json: bool) -> Outcome<()> {
        for Series {
            system,
            figure,
            rounds,
        } in &self.0
        {
            let median = median(rounds.clone()).unwrap_or_default();
            output::print_line(json, format!("{system:20} {figure:50} {median:10.1}"));
        }
        output::print_json(json, &self.0)
    }
}
