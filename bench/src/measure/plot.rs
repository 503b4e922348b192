//! Draws the reports' charts as SVG files.

pub(crate) mod grid;
mod pens;

use super::Outcome;
use pens::Pen;
use plotters::coord::Shift;
use plotters::coord::ranged1d::{DefaultFormatting, KeyPointHint, ValueFormatter};
use plotters::element::DashedPathElement;
use plotters::prelude::*;
use std::ops::Range;
use std::path::Path;

const WIDTH: i32 = 1010;
const HEIGHT: u32 = 460;
const MARGIN: i32 = 14;
const Y_LABELS_WIDTH: i32 = 60;
/// The space to the right of a chart for the label of its last event.
const EVENT_MARGIN: i32 = 80;
const LABEL_ROW_HEIGHT: i32 = 17;
/// The number of points above which a series over time is drawn as dots.
const LINE_POINTS_MAX: usize = 500;
const FONT: (&str, u32) = ("sans-serif", 16);
const TITLE_FONT: (&str, u32) = ("sans-serif", 22);
const LOWER_IS_BETTER: &str = "(lower is better)";

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Chart<'a, 'b, X> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<X, LogAxis>>;

/// A logarithmic axis with given ticks. The library's own would label only the powers of ten.
struct LogAxis {
    scale: LogCoord<f64>,
    ticks: Vec<f64>,
}

impl Ranged for LogAxis {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, limit: (i32, i32)) -> i32 {
        self.scale.map(value, limit)
    }

    fn key_points<Hint: KeyPointHint>(&self, _: Hint) -> Vec<f64> {
        self.ticks.clone()
    }

    fn range(&self) -> Range<f64> {
        self.scale.range()
    }
}

/// The caption and axis labels of a plot.
pub(crate) struct Labels<'a> {
    pub(crate) caption: &'a str,
    pub(crate) x: &'a str,
    pub(crate) y: &'a str,
}

/// A named series of (x, y) points.
pub(crate) type Series = (String, Vec<(f64, f64)>);

/// Draws a line chart with logarithmic axes, on which lower is better.
pub(crate) fn line_chart(path: &Path, labels: &Labels<'_>, series: &[Series]) -> Outcome<()> {
    let panel = Panel {
        x: labels.x,
        y: labels.y,
        series: series.to_vec(),
    };
    line_charts(path, labels.caption, &[panel])
}

/// One chart of a plot, with the labels of its axes.
pub(crate) struct Panel<'a> {
    pub(crate) x: &'a str,
    pub(crate) y: &'a str,
    pub(crate) series: Vec<Series>,
}

/// Draws line charts with logarithmic axes side by side. Their series must have the same names.
pub(crate) fn line_charts(path: &Path, caption: &str, panels: &[Panel<'_>]) -> Outcome<()> {
    let (root, pens) = canvas_with_legend(path, HEIGHT, caption, &panels[0].series)?;
    for (area, panel) in root.split_evenly((1, panels.len())).iter().zip(panels) {
        let series = &panel.series;
        let points = || series.iter().flat_map(|(_, points)| points);
        let x = padded_range(points().map(|(x, _)| *x));
        let y = padded_range(points().map(|(_, y)| *y));
        let mut chart = chart_builder(area)
            .build_cartesian_2d(log_axis(&x, 14 / panels.len()), log_axis(&y, 11))?;
        draw_axes(&mut chart, panel.x, panel.y)?;
        let mut lines = Vec::from_iter(series.iter().zip(&pens));
        lines.sort_by_key(|(_, pen)| pen.is_emphasized());
        for ((_, points), pen) in lines {
            let points = to_pixels(&chart, points);
            draw_line(&root, &points, *pen)?;
            draw_dots(&root, &points, 3, *pen)?;
        }
    }
    Ok(root.present()?)
}

/// Draws a chart over time on which lower is better, with a labelled vertical line for each event.
pub(crate) fn time_chart(
    path: &Path,
    labels: &Labels<'_>,
    series: &[Series],
    events: &[(f64, String)],
) -> Outcome<()> {
    let points = || series.iter().flat_map(|(_, points)| points).copied();
    let end = points()
        .map(|(x, _)| x)
        .chain(events.iter().map(|(at, _)| *at))
        .fold(1.0, f64::max);
    let y = padded_range(points().map(|(_, y)| y));
    let (root, pens) = canvas_with_legend(path, HEIGHT, labels.caption, series)?;
    let lanes = event_label_rows(events, end);
    let mut chart = chart_builder(&root)
        .margin_top(8 + LABEL_ROW_HEIGHT * lanes.iter().flatten().max().map_or(0, |top| top + 1))
        .margin_right(if events.is_empty() {
            MARGIN
        } else {
            EVENT_MARGIN
        })
        .build_cartesian_2d(0.0..end, log_axis(&y, 11))?;
    draw_axes(&mut chart, labels.x, labels.y)?;
    let screen = root.use_screen_coord();
    for ((at, name), lane) in events.iter().zip(lanes) {
        let [bottom, (x, top)] = [y.start, y.end].map(|y| chart.backend_coord(&(*at, y)));
        let top = top - lane.map_or(0, |lane| (lane + 1) * LABEL_ROW_HEIGHT);
        screen.draw(&PathElement::new([bottom, (x, top)], BLACK.mix(0.3)))?;
        if lane.is_some() {
            screen.draw(&Text::new(name.as_str(), (x + 3, top), FONT))?;
        }
    }
    for ((_, points), pen) in series.iter().zip(pens) {
        match to_pixels(&chart, points) {
            points if points.len() > LINE_POINTS_MAX => draw_dots(&root, &points, 1, pen)?,
            points => draw_line(&root, &points, pen)?,
        }
    }
    Ok(root.present()?)
}

/// Returns the row of each event's label above the chart. A label lies above all later labels that
/// it would reach, so neither those nor their lines cross it. A repeated name gets no label.
fn event_label_rows(events: &[(f64, String)], end: f64) -> Vec<Option<i32>> {
    let pixels_per_unit = f64::from(WIDTH - Y_LABELS_WIDTH - MARGIN - EVENT_MARGIN) / end;
    let mut lanes = vec![None; events.len()];
    for (index, (at, name)) in events.iter().enumerate().rev() {
        if index > 0 && events[index - 1].1 == *name {
            continue;
        }
        let reach = at + f64::from(text_width(name)) / pixels_per_unit;
        let reached = (index + 1..events.len()).filter(|later| events[*later].0 < reach);
        lanes[index] = Some(
            reached
                .filter_map(|later| lanes[later])
                .max()
                .map_or(0, |lane: i32| lane + 1),
        );
    }
    lanes
}

/// Estimates the width of a text generously, because the viewer chooses the font.
fn text_width(text: &str) -> i32 {
    8 * text.len() as i32 + 8
}

fn new_canvas<'a>(path: &'a Path, height: u32, caption: &str) -> Outcome<Area<'a>> {
    let root = SVGBackend::new(path, (WIDTH as u32, height)).into_drawing_area();
    root.fill(&WHITE)?;
    root.draw(&Text::new(caption, (MARGIN, 14), TITLE_FONT))?;
    Ok(root)
}

/// Draws the title and the legend. Returns the area below them, and the pen of each series.
fn canvas_with_legend<'a>(
    path: &'a Path,
    height: u32,
    caption: &str,
    series: &[Series],
) -> Outcome<(Area<'a>, Vec<Pen>)> {
    let root = new_canvas(path, height, &format!("{caption} {LOWER_IS_BETTER}"))?;
    let pens = pens::choose(series.iter().map(|(name, _)| &**name));
    let mut left = MARGIN;
    let mut top = 52;
    for ((name, _), pen) in series.iter().zip(&pens) {
        let width = 34 + text_width(name);
        if left + width > WIDTH {
            (left, top) = (MARGIN, top + 20);
        }
        draw_line(&root, &[(left, top), (left + 26, top)], *pen)?;
        root.draw(&Text::new(name.as_str(), (left + 31, top - 6), FONT))?;
        left += width;
    }
    Ok((root.margin(top + 10, 0, 0, 0), pens))
}

fn chart_builder<'a, 'b>(area: &'a Area<'b>) -> ChartBuilder<'a, 'static, SVGBackend<'b>> {
    let mut builder = ChartBuilder::on(area);
    builder
        .margin(MARGIN)
        .x_label_area_size(44)
        .y_label_area_size(Y_LABELS_WIDTH);
    builder
}

fn draw_axes<X>(chart: &mut Chart<'_, '_, X>, x: &str, y: &str) -> Outcome<()>
where
    X: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    chart
        .configure_mesh()
        .max_light_lines(0)
        .bold_line_style(BLACK.mix(0.12))
        .label_style(FONT)
        .x_desc(x)
        .y_desc(y)
        .x_label_formatter(&|x| axis_label(*x))
        .y_label_formatter(&|y| axis_label(*y))
        .draw()?;
    Ok(())
}

/// Converts points to pixels. Skips those that a logarithmic axis cannot show.
fn to_pixels<X: Ranged<ValueType = f64>>(
    chart: &Chart<'_, '_, X>,
    points: &[(f64, f64)],
) -> Vec<(i32, i32)> {
    let shown = points.iter().filter(|(x, y)| *x > 0.0 && *y > 0.0);
    shown.map(|point| chart.backend_coord(point)).collect()
}

fn draw_line(area: &Area<'_>, pixels: &[(i32, i32)], pen: Pen) -> Outcome<()> {
    let screen = area.use_screen_coord();
    let width = if pen.is_emphasized() { 4 } else { 2 };
    let style = pen.colour.stroke_width(width);
    if pen.is_dashed {
        screen.draw(&DashedPathElement::new(pixels.to_vec(), 6, 4, style))?
    } else {
        screen.draw(&PathElement::new(pixels, style))?
    }
    Ok(())
}

fn draw_dots(area: &Area<'_>, pixels: &[(i32, i32)], radius: i32, pen: Pen) -> Outcome<()> {
    for pixel in pixels {
        area.use_screen_coord()
            .draw(&Circle::new(*pixel, radius, pen.colour.filled()))?;
    }
    Ok(())
}

/// Returns a logarithmic axis with labels at round numbers, and few enough that none overlap.
fn log_axis(range: &Range<f64>, labels_max: usize) -> LogAxis {
    let ticks = |factors: &[u8]| -> Vec<f64> {
        let decades = (-3..12).map(|exponent| 10_f64.powi(exponent));
        let all = decades.flat_map(|decade| {
            factors
                .iter()
                .map(move |factor| decade * f64::from(*factor))
        });
        all.filter(|tick| range.contains(tick)).collect()
    };
    let choices = [ticks(&[1, 2, 3, 5, 7]), ticks(&[1, 2, 5]), ticks(&[1, 3])];
    let chosen = choices.into_iter().find(|ticks| ticks.len() <= labels_max);
    LogAxis {
        scale: range.clone().log_scale().into(),
        ticks: chosen.unwrap_or_else(|| ticks(&[1])),
    }
}

/// Returns an axis range that covers all positive `values` with a margin.
fn padded_range(values: impl Iterator<Item = f64>) -> Range<f64> {
    let (low, high) = values
        .filter(|value| *value > 0.0)
        .fold((f64::MAX, 0.0), |(low, high): (f64, f64), value| {
            (low.min(value), high.max(value))
        });
    if low <= high {
        low / 1.3..high * 1.6
    } else {
        1.0..10.0
    }
}

/// Formats an axis label, with a `k` or `M` suffix for large numbers.
fn axis_label(number: f64) -> String {
    match number {
        number if number >= 1e6 => format!("{}M", number / 1e6),
        number if number >= 1e3 => format!("{}k", number / 1e3),
        number => format!("{}", (number * 1e3).round() / 1e3),
    }
}
