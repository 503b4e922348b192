//! Chooses the colour of each line, so that a system looks the same in every plot.

use plotters::style::RGBColor;

const QUORATE_COLOUR: RGBColor = RGBColor(0, 114, 178);

/// The colour of each system, by the start of its name. These are from the palette of Okabe and
/// Ito, which readers with a colour vision deficiency can tell apart.
const SYSTEM_COLOURS: [(&str, RGBColor); 7] = [
    ("floor", RGBColor(140, 140, 140)),
    ("quorate", QUORATE_COLOUR),
    ("aeron", RGBColor(213, 94, 0)),
    ("kafka", RGBColor(0, 0, 0)),
    ("nats", RGBColor(0, 158, 115)),
    ("etcd", RGBColor(204, 121, 167)),
    ("zookeeper", RGBColor(230, 159, 0)),
];

/// The colours of lines that are no system, such as percentiles.
const SPARE_COLOURS: [RGBColor; 7] = [
    RGBColor(94, 60, 153),
    RGBColor(178, 24, 43),
    RGBColor(128, 144, 0),
    RGBColor(86, 190, 220),
    RGBColor(140, 81, 10),
    RGBColor(0, 77, 64),
    RGBColor(240, 120, 110),
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Pen {
    pub(super) colour: RGBColor,
    /// Whether an earlier line shows the same system, so that this one is dashed or lighter.
    pub(super) is_dashed: bool,
}

impl Pen {
    /// Returns whether this is the main line of Quorate, which is thicker and lies on top.
    pub(super) fn is_emphasized(self) -> bool {
        self.colour == QUORATE_COLOUR && !self.is_dashed
    }
}

pub(super) fn choose<'a>(names: impl Iterator<Item = &'a str>) -> Vec<Pen> {
    let mut pens: Vec<Pen> = Vec::new();
    for name in names.map(str::to_lowercase) {
        let system = SYSTEM_COLOURS
            .iter()
            .find(|(start, _)| name.starts_with(start));
        let spare = SPARE_COLOURS[pens.len() % SPARE_COLOURS.len()];
        let colour = system.map_or(spare, |(_, colour)| *colour);
        pens.push(Pen {
            colour,
            is_dashed: pens.iter().any(|pen| pen.colour == colour),
        });
    }
    // A plot that only compares variants of one system has colours to spare.
    if pens.iter().skip(1).all(|pen| pen.is_dashed) {
        for (pen, colour) in pens.iter_mut().zip(SPARE_COLOURS).skip(1) {
            pen.colour = colour;
        }
    }
    pens
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::names::{AERON, KAFKA, KAFKA_UNFLUSHED, QUORATE};

    #[test]
    fn two_variants_that_are_alone_in_a_plot_differ_in_colour() {
        let pens = choose(["Quorate, fused", "Quorate, split"].into_iter());
        assert_ne!(pens[0].colour, pens[1].colour);
    }

    #[test]
    fn a_system_keeps_its_colour_at_any_place_in_a_plot() {
        let one = choose([QUORATE, KAFKA, KAFKA_UNFLUSHED].into_iter());
        let other = choose([KAFKA, AERON, QUORATE].into_iter());
        assert_eq!([one[0], one[1]], [other[2], other[0]]);
        assert_ne!(one[0].colour, one[1].colour);
        assert_eq!(
            one[2],
            Pen {
                is_dashed: true,
                ..one[1]
            }
        );
    }
}
