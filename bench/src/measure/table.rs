//! Stores result tables as CSV files and renders them as Markdown.

use super::Outcome;
use super::rounds::RoundResults;
use super::statistics::{self, median_and_range};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::path::Path;

/// Writes the comma-separated `columns` of `rows` to a CSV file.
pub(crate) fn write_columns(path: &Path, columns: &str, rows: &[Value]) -> Outcome<()> {
    let mut file = csv::Writer::from_path(path)?;
    file.write_record(columns.split(','))?;
    for row in rows {
        file.write_record(columns.split(',').map(|column| csv_cell(&row[column])))?;
    }
    Ok(file.flush()?)
}

/// Writes `rows` to a CSV file, with a column for each field.
pub(crate) fn write_rows(path: &Path, rows: &[impl Serialize]) -> Outcome<()> {
    let named = |error| format!("cannot write {}: {error}", path.display());
    let mut file = csv::Writer::from_path(path).map_err(named)?;
    rows.iter().try_for_each(|row| file.serialize(row))?;
    Ok(file.flush()?)
}

/// Reads the rows of a CSV file. A missing file yields no rows.
pub(crate) fn read_rows<T: DeserializeOwned>(path: &Path) -> Outcome<Vec<T>> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let rows = csv::Reader::from_path(path)?.into_deserialize();
    let rows = rows.collect::<Result<_, _>>();
    Ok(rows.map_err(|error| format!("{}: {error}. Measure it again", path.display()))?)
}

/// Reads a figure that may be NaN, which JSON writes as null.
pub(crate) fn nan_if_null<'de, D: Deserializer<'de>>(input: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(input)?.unwrap_or(f64::NAN))
}

/// Formats `value` with `digits` decimals, or as "-" if it is unknown.
pub(crate) fn decimal(value: impl Into<Option<f64>>, digits: usize) -> String {
    let value = value.into().filter(|value| value.is_finite());
    value.map_or("-".into(), |value| format!("{value:.digits$}"))
}

/// Returns the distinct `values`, in order of first appearance.
pub(crate) fn distinct<T: PartialEq>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = Vec::new();
    for value in values {
        if !seen.contains(&value) {
            seen.push(value);
        }
    }
    seen
}

/// Formats a Markdown table, which is empty without `rows`. `columns` returns the heading and the
/// text of each cell in a row.
pub(crate) fn from_rows<R, const N: usize>(
    rows: impl IntoIterator<Item = R>,
    columns: impl Fn(R) -> [(&'static str, String); N],
) -> String {
    let mut text = String::new();
    for cells in rows.into_iter().map(columns) {
        if text.is_empty() {
            text = header(&cells.each_ref().map(|(heading, _)| heading));
        }
        text += &format_row(&cells.map(|(_, cell)| cell));
    }
    text
}

fn csv_cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(range) => Vec::from_iter(range.iter().map(csv_cell)).join(" to "),
        number => number.to_string(),
    }
}

/// Renders two tables: the ratios of the first system to each other system, and the absolute
/// results.
pub(crate) fn comparison_tables(all: &RoundResults, systems: &[&str]) -> String {
    let mut ratios = header(&[&[&*format!("{} relative to", systems[0])], &systems[1..]].concat());
    let mut figures = header(&[&["figure"], systems].concat());
    for ours in all.0.iter().filter(|series| series.system == systems[0]) {
        let mut relative = vec![ours.figure.clone()];
        let mut own = vec![ours.figure.clone()];
        for rounds in systems
            .iter()
            .map(|system| all.values(system, &ours.figure))
        {
            let digits = usize::from(ours.rounds[0] < 30.0);
            relative.push(median_and_range(
                statistics::ratios(&ours.rounds, rounds),
                2,
            ));
            own.push(median_and_range(rounds.to_vec(), digits));
        }
        relative.remove(1);
        ratios += &format_row(&relative);
        figures += &format_row(&own);
    }
    format!(
        "{ratios}\nBelow 1, a ratio of rates is a loss, and each other ratio is a gain. Ratios are \
         taken within a round.\nEach cell has the median of the rounds, the lowest and the \
         highest.\n\n{figures}"
    )
}

/// Returns the cells of a table that has only its `headings` so far.
pub(crate) fn with_headings(headings: &[&str]) -> Vec<Vec<String>> {
    vec![headings.iter().map(ToString::to_string).collect()]
}

/// Formats a Markdown table whose first row has the headings.
pub(crate) fn markdown(rows: &[Vec<String>]) -> String {
    header(&rows[0]) + &String::from_iter(rows[1..].iter().map(|row| format_row(row)))
}

/// Formats the header and separator rows of a Markdown table.
pub(crate) fn header<T: AsRef<str>>(columns: &[T]) -> String {
    format_row(columns) + "|" + &"---|".repeat(columns.len()) + "\n"
}

/// Formats one row of a Markdown table.
pub(crate) fn format_row<T: AsRef<str>>(cells: &[T]) -> String {
    let cells = cells.iter().map(|cell| format!(" {} |", cell.as_ref()));
    format!("|{}\n", cells.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_small_ratio_is_not_shown_as_zero() {
        assert_eq!(median_and_range(vec![0.002, 0.004], 2), "below 0.01");
        assert_eq!(median_and_range(vec![0.009], 2), "0.01 (0.01 to 0.01)");
    }

    #[test]
    fn rows_survive_a_round_trip_through_a_csv_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("table.csv");
        let rows = [
            json!({"name": "kafka (flushed), librdkafka", "load": 1.0, "p50_us": 2955.4}),
            json!({"name": "echo", "load": 16, "p50_us": null}),
        ];
        write_columns(&path, "name,load,p50_us", &rows).unwrap();
        let read = |path: &Path| read_rows::<(String, f64, Option<f64>)>(path);
        let expected = [
            ("kafka (flushed), librdkafka".to_owned(), 1.0, Some(2955.4)),
            ("echo".to_owned(), 16.0, None),
        ];
        assert_eq!(read(&path).unwrap(), expected);
        assert!(read(&dir.path().join("missing.csv")).unwrap().is_empty());
    }

    #[test]
    fn a_range_is_written_as_one_csv_cell() {
        assert_eq!(csv_cell(&json!([0.9, 1.25])), "0.9 to 1.25");
    }
}
