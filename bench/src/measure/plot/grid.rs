//! Draws a grid of small charts over time, which share their axes and their legend.

use super::{
    FONT, Labels, Series, canvas_with_legend, chart_builder, draw_axes, draw_dots, draw_line,
    log_axis, padded_range,
};
use crate::measure::Outcome;
use plotters::prelude::*;
use std::ops::Range;
use std::path::Path;

const COLUMNS: usize = 2;
const ROW_HEIGHT: u32 = 250;
const LEGEND_HEIGHT: u32 = 70;

/// Draws a titled chart for each of `panels`, which must all have the same series. A vertical line
/// marks the time 0. A point whose value is NaN interrupts its line.
pub(crate) fn time_charts(
    path: &Path,
    labels: &Labels<'_>,
    times: Range<f64>,
    panels: &[(&str, Vec<Series>)],
) -> Outcome<()> {
    let all_series = panels.iter().flat_map(|(_, series)| series);
    let y = padded_range(all_series.flat_map(|(_, points)| points).map(|(_, y)| *y));
    let rows = panels.len().div_ceil(COLUMNS);
    let height = LEGEND_HEIGHT + ROW_HEIGHT * rows as u32;
    let (root, pens) = canvas_with_legend(path, height, labels.caption, &panels[0].1)?;
    for (area, (title, series)) in root.split_evenly((rows, COLUMNS)).iter().zip(panels) {
        let mut chart = chart_builder(area)
            .caption(title, FONT)
            .build_cartesian_2d(times.clone(), log_axis(&y, 6))?;
        draw_axes(&mut chart, labels.x, labels.y)?;
        let origin = [y.start, y.end].map(|y| chart.backend_coord(&(0.0, y)));
        let screen = root.use_screen_coord();
        screen.draw(&PathElement::new(origin, BLACK.mix(0.6)))?;
        for ((_, points), pen) in series.iter().zip(&pens) {
            for stretch in points.split(|(_, y)| y.is_nan()) {
                let pixels = Vec::from_iter(stretch.iter().map(|point| chart.backend_coord(point)));
                match pixels.len() {
                    0 | 1 => draw_dots(&root, &pixels, 2, *pen)?,
                    _ => draw_line(&root, &pixels, *pen)?,
                }
            }
        }
    }
    Ok(root.present()?)
}
