//! Draws the reports' charts as SVG files.

use plotters::coord::Shift;
use plotters::prelude::*;
use serde_json::Value;
use std::error::Error;
use std::ops::Range;
use std::path::Path;

const SIZE: (u32, u32) = (800, 460);

/// The width of the legend in pixels.
const NAMES_WIDTH: u32 = 210;

const COLORS: [RGBColor; 8] = [
    BLUE,
    RED,
    RGBColor(0, 140, 60),
    RGBColor(220, 130, 0),
    RGBColor(130, 60, 180),
    BLACK,
    RGBColor(0, 150, 170),
    RGBColor(150, 150, 150),
];

/// The caption and axis labels of a plot.
pub(crate) struct Labels<'a> {
    pub(crate) caption: &'a str,
    pub(crate) x: &'a str,
    pub(crate) y: &'a str,
}

/// A named series of (x, y) points.
pub(crate) type Series = (String, Vec<(f64, f64)>);

/// Returns the distinct values of column `key`, in order of first appearance.
pub(super) fn distinct<'a>(rows: impl Iterator<Item = &'a Value>, key: &str) -> Vec<Value> {
    let mut values = Vec::new();
    for row in rows {
        if !values.contains(&row[key]) {
            values.push(row[key].clone());
        }
    }
    values
}

/// Groups `rows` by the column `name`, and returns one series of the columns `x` and `y` per group.
pub(super) fn series(rows: &[&Value], name: &str, x: &str, y: &str) -> Vec<Series> {
    let names = distinct(rows.iter().copied(), name);
    let line = |value: Value| {
        let own = rows.iter().filter(|row| row[name] == value);
        let points = own.filter_map(|row| Some((row[x].as_f64()?, row[y].as_f64()?)));
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        (text, points.collect())
    };
    names.into_iter().map(line).collect()
}

/// Draws side-by-side bar charts, each with one bar per entry of `names`. All bars start at zero.
pub(super) fn bars(
    path: &Path,
    names: &[&str],
    panels: &[(&str, Vec<Option<f64>>)],
) -> Result<(), Box<dyn Error>> {
    const PANEL: i32 = 260;
    let root = SVGBackend::new(path, (SIZE.0 + NAMES_WIDTH, 60 + 36 * names.len() as u32))
        .into_drawing_area();
    root.fill(&WHITE)?;
    let write = |text: String, at| root.draw(&Text::new(text, at, ("sans-serif", 17)));
    let tops = || (50..).step_by(36);
    for (name, top) in names.iter().zip(tops()) {
        write((*name).to_owned(), (10, top + 6))?;
    }
    for (number, (caption, figures)) in (0..).zip(panels) {
        let left = NAMES_WIDTH as i32 + number * PANEL;
        write((*caption).to_owned(), (left, 15))?;
        let largest = figures.iter().flatten().copied().fold(1.0, f64::max);
        for ((figure, top), color) in figures
            .iter()
            .zip(tops())
            .zip(COLORS.iter().cycle().skip(7))
        {
            let Some(figure) = figure else { continue };
            let right = left + (figure / largest * f64::from(PANEL - 80)) as i32;
            root.draw(&Rectangle::new(
                [(left, top), (right, top + 24)],
                color.filled(),
            ))?;
            write(format!("{figure:.0}"), (right + 6, top + 6))?;
        }
    }
    Ok(root.present()?)
}

/// Draws a line chart with logarithmic axes. Points are connected in the given order, and
/// non-positive points are skipped.
pub(crate) fn lines(
    path: &Path,
    words: &Labels<'_>,
    series: &[Series],
) -> Result<(), Box<dyn Error>> {
    let points = || series.iter().flat_map(|(_, points)| points).copied();
    let x = around(points().map(|(x, _)| x));
    let y = around(points().map(|(_, y)| y));
    let root = paper(path, SIZE.0 + NAMES_WIDTH)?;
    let (left, names) = root.split_horizontally(SIZE.0);
    let mut chart = ChartBuilder::on(&left)
        .caption(words.caption, ("sans-serif", 18))
        .margin(12)
        .x_label_area_size(42)
        .y_label_area_size(64)
        .build_cartesian_2d(x.log_scale(), y.log_scale())?;
    chart
        .configure_mesh()
        .x_desc(words.x)
        .y_desc(words.y)
        .x_label_formatter(&|x| short(*x))
        .y_label_formatter(&|y| short(*y))
        .draw()?;
    let lines = series.iter().filter(|(_, points)| !points.is_empty());
    for (rank, ((name, points), color)) in (0..).zip(lines.zip(COLORS.iter().cycle())) {
        let points: Vec<_> = points.iter().copied().filter(is_above_zero).collect();
        let marks = points
            .iter()
            .map(|point| Circle::new(*point, 3, color.filled()));
        chart.draw_series(marks)?;
        chart.draw_series(LineSeries::new(points.clone(), color))?;
        let y = 60 + 20 * rank;
        names.draw(&PathElement::new(vec![(0, y), (18, y)], color))?;
        names.draw(&Text::new(name.clone(), (24, y - 6), ("sans-serif", 12)))?;
    }
    root.present()?;
    Ok(())
}

/// Draws a scatter plot over time, with a labelled vertical line for each event.
pub(super) fn timeline(
    path: &Path,
    words: &Labels<'_>,
    points: &[(f64, f64)],
    events: &[(f64, String)],
) -> Result<(), Box<dyn Error>> {
    let end = points.iter().map(|(x, _)| *x).fold(1.0, f64::max);
    let y = around(points.iter().map(|(_, y)| *y));
    let root = paper(path, SIZE.0)?;
    let mut chart = ChartBuilder::on(&root)
        .caption(words.caption, ("sans-serif", 18))
        .margin(12)
        .x_label_area_size(42)
        .y_label_area_size(64)
        .build_cartesian_2d(0.0..end, y.clone().log_scale())?;
    chart
        .configure_mesh()
        .x_desc(words.x)
        .y_desc(words.y)
        .y_label_formatter(&|y| short(*y))
        .draw()?;
    let marks = points.iter().copied().filter(is_above_zero);
    chart.draw_series(marks.map(|point| Circle::new(point, 1, BLUE.filled())))?;
    for (rank, (at, what)) in (0..).zip(events) {
        let line = vec![(*at, y.start), (*at, y.end)];
        chart.draw_series([PathElement::new(line, RED.mix(0.5))])?;
        // Stagger the labels so that neighbours do not overlap.
        let height = y.end * [0.95, 0.75, 0.6][rank % 3];
        let text = Text::new(what.clone(), (*at, height), ("sans-serif", 11));
        chart.draw_series([text])?;
    }
    root.present()?;
    Ok(())
}

/// Draws a line chart over time, with a labelled vertical line for each event.
pub(crate) fn lines_over_time(
    path: &Path,
    words: &Labels<'_>,
    series: &[Series],
    events: &[(f64, String)],
) -> Result<(), Box<dyn Error>> {
    let points = || series.iter().flat_map(|(_, points)| points).copied();
    let end = points().map(|(x, _)| x).fold(1.0, f64::max);
    let y = around(points().map(|(_, y)| y));
    let root = paper(path, SIZE.0 + NAMES_WIDTH)?;
    let (left, names) = root.split_horizontally(SIZE.0);
    let mut chart = ChartBuilder::on(&left)
        .caption(words.caption, ("sans-serif", 18))
        .margin(12)
        .x_label_area_size(42)
        .y_label_area_size(64)
        .build_cartesian_2d(0.0..end, y.clone().log_scale())?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .x_desc(words.x)
        .y_desc(words.y)
        .y_label_formatter(&|y| short(*y))
        .draw()?;
    for (rank, (at, what)) in (0..).zip(events) {
        let line = vec![(*at, y.start), (*at, y.end)];
        chart.draw_series([PathElement::new(line, BLACK.mix(0.4))])?;
        let text = Text::new(what.clone(), (3, 2 + rank % 3 * 12), ("sans-serif", 11));
        chart.draw_series([EmptyElement::at((*at, y.end)) + text])?;
    }
    for (rank, ((name, points), color)) in (0..).zip(series.iter().zip(COLORS.iter().cycle())) {
        let points = points.iter().copied().filter(is_above_zero);
        chart.draw_series(LineSeries::new(points, color))?;
        let y = 60 + 20 * rank;
        names.draw(&PathElement::new(vec![(0, y), (18, y)], color))?;
        names.draw(&Text::new(name.clone(), (24, y - 6), ("sans-serif", 12)))?;
    }
    Ok(root.present()?)
}

fn paper(path: &Path, width: u32) -> Result<DrawingArea<SVGBackend<'_>, Shift>, Box<dyn Error>> {
    let root = SVGBackend::new(path, (width, SIZE.1)).into_drawing_area();
    root.fill(&WHITE)?;
    Ok(root)
}

fn is_above_zero((x, y): &(f64, f64)) -> bool {
    *x > 0.0 && *y > 0.0
}

/// Returns an axis range that covers all positive `values` with a margin.
fn around(values: impl Iterator<Item = f64>) -> Range<f64> {
    let (low, high) = values
        .filter(|value| *value > 0.0)
        .fold((f64::MAX, 0.0), |(low, high): (f64, f64), value| {
            (low.min(value), high.max(value))
        });
    match low <= high {
        true => low / 1.3..high * 1.6,
        false => 1.0..10.0,
    }
}

/// Formats an axis label, with a `k` or `M` suffix for large numbers.
fn short(number: f64) -> String {
    match number {
        number if number >= 1e6 => format!("{}M", number / 1e6),
        number if number >= 1e3 => format!("{}k", number / 1e3),
        number => format!("{number}"),
    }
}
