//! The headline figures at the top of a report.

/// One figure of the summary.
pub(super) struct Headline {
    /// What was measured. Neighbours with the same subject share a line of the summary.
    pub(super) subject: String,
    /// Which figure of it, such as p50; empty if there is one only.
    pub(super) figure: &'static str,
    /// `None`: it was not measured.
    pub(super) value: Option<f64>,
}

impl Headline {
    pub(super) fn new(subject: impl Into<String>, value: &serde_json::Value) -> Self {
        Self {
            subject: subject.into(),
            figure: "",
            value: value.as_f64(),
        }
    }

    fn text(&self) -> String {
        let value = match self.value {
            None => "not measured".to_owned(),
            Some(value @ ..20.0) => format!("{value:.2}"),
            Some(value) => format!("{value:.0}"),
        };
        format!("{} {value}", self.figure).trim_start().to_owned()
    }
}

/// One line for each subject.
pub(super) fn summary(headlines: &[Headline]) -> String {
    let subjects = headlines.chunk_by(|a, b| a.subject == b.subject);
    let lines = subjects.map(|same| {
        let figures: Vec<String> = same.iter().map(Headline::text).collect();
        format!("- {}: {}\n", same[0].subject, figures.join(", "))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_one_line_for_each_subject() {
        let one = |subject: &str, figure, value| Headline {
            subject: subject.to_owned(),
            figure,
            value,
        };
        let all = [
            one("latency", "p50", Some(1.8)),
            one("latency", "p99", None),
            one("rate", "", Some(25.8)),
        ];
        assert_eq!(
            summary(&all),
            "- latency: p50 1.80, p99 not measured\n- rate: 26\n"
        );
    }
}
