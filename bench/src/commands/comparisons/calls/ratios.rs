//! Divides the CPU time of each call on the large store by that of its reference.

use super::cost::{Reference, Row};
use crate::measure::statistics::format_tiny_value;
use crate::measure::table;

struct Ratio<'a> {
    call: &'a str,
    figure: &'static str,
    divisor: &'a str,
    value: f64,
}

fn ratio<'a>(row: &'a Row, rows: &'a [Row]) -> Option<Ratio<'a>> {
    let on_same_store = |name: &str| {
        let mut all = rows.iter();
        all.find(|other| other.call == name && other.keys == row.keys)
    };
    let total = |row: &Row| row.client_cpu_ms + row.server_cpu_ms;
    let (figure, divisor, value) = match &row.reference {
        Reference::SmallStore => {
            let small = rows.iter().find(|other| other.call == row.call)?;
            ("both", "the small store", total(row) / total(small))
        }
        Reference::Client(name) => {
            let other = on_same_store(name)?.client_cpu_ms;
            ("client", &**name, row.client_cpu_ms / other)
        }
        Reference::Server(name) => {
            let other = on_same_store(name)?.server_cpu_ms;
            ("server", &**name, row.server_cpu_ms / other)
        }
        Reference::None => return None,
    };
    Some(Ratio {
        call: &row.call,
        figure,
        divisor,
        value,
    })
}

/// Returns a table of the ratios, with the worst first. The small store's rows must come first.
pub(crate) fn table(rows: &[Row]) -> String {
    let large = rows.iter().filter(|row| row.keys > rows[0].keys);
    let mut ratios = Vec::from_iter(large.filter_map(|row| ratio(row, rows)));
    ratios.sort_by(|left, right| right.value.total_cmp(&left.value));
    table::from_rows(ratios, |ratio| {
        [
            ("call", ratio.call.to_owned()),
            ("CPU time of", ratio.figure.to_owned()),
            ("divided by", ratio.divisor.to_owned()),
            (
                "ratio",
                format_tiny_value(ratio.value, 2).unwrap_or_else(|| table::decimal(ratio.value, 2)),
            ),
        ]
    })
}
