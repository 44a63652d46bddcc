//! Renders a space-time diagram (rows of text, one line per node, arrows for messages) as SVG.
//!
//! Time runs downwards. The drawing has its own background, so that it is readable on dark and
//! light pages. Long texts are shortened; the full text is shown as a tooltip.

#[cfg(test)]
mod tests;

pub use schism_core::quote::html as escape_xml;

use schism_core::quote;
use std::fmt::{self, Write};

/// One line of text, with an optional symbol on a node's line.
pub struct Row {
    pub text: String,
    /// The column of the node that the row is about, from 0, and the symbol to draw there.
    pub mark: Option<(usize, Mark)>,
    /// The colour and weight of the text.
    pub tone: TextStyle,
}

/// The symbol that is drawn on a node's line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mark {
    Event,
    /// The node crashes.
    Down,
    /// The node starts again.
    Up,
}

/// The colour and weight of a row's text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TextStyle {
    Plain,
    /// A fault or a step that was chosen by the schedule.
    Scheduled,
    /// A broken property.
    Violation,
}

/// A message: `from` and `to` are pairs of row and column, both from 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Arrow {
    pub from: (usize, usize),
    pub to: (usize, usize),
    /// Draws the arrow only half-way, dashed and with a cross at its end.
    pub lost: bool,
}

const TEXT_WIDTH: usize = 470;
const COLUMN_WIDTH: usize = 130;
const ROW_HEIGHT: usize = 24;
const HEADER_HEIGHT: usize = 34;
/// Maximum number of characters of a row's text that fit to the left of the node lines.
const TEXT_CHARS_MAX: usize = 62;

/// Returns the diagram as an SVG element. `columns` are the names of the nodes.
pub fn render_svg(columns: &[String], rows: &[Row], arrows: &[Arrow]) -> String {
    let (width, height) =
        (TEXT_WIDTH + columns.len() * COLUMN_WIDTH, HEADER_HEIGHT + (rows.len() + 1) * ROW_HEIGHT);
    let x = |place: usize| TEXT_WIDTH + place * COLUMN_WIDTH + COLUMN_WIDTH / 2;
    let y = |row: usize| HEADER_HEIGHT + (row + 1) * ROW_HEIGHT - ROW_HEIGHT / 4;
    let mut svg = String::with_capacity(512 + rows.len() * 256);
    append(
        &mut svg,
        format_args!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' \
             viewBox='0 0 {width} {height}' font-family='monospace' font-size='12'><defs>\
             <marker id='head' markerWidth='8' markerHeight='8' refX='7' refY='3' orient='auto'>\
             <path d='M0,0 L7,3 L0,6 z' fill='#1f5fa8'/></marker></defs>\
             <rect width='100%' height='100%' fill='#fdfdf8'/>"
        ),
    );
    for (place, name) in columns.iter().enumerate() {
        let (x, name) = (x(place), quote::html(name));
        append(
            &mut svg,
            format_args!(
                "<text x='{x}' y='20' text-anchor='middle' font-weight='bold' fill='#222'>{name}\
                 </text><line x1='{x}' y1='28' x2='{x}' y2='{height}' stroke='#bbb'/>"
            ),
        );
    }
    for arrow in arrows {
        let (from, to) = (x(arrow.from.1), x(arrow.to.1));
        let (upper, lower) = (y(arrow.from.0), y(arrow.to.0));
        let to = if arrow.lost { (from + to) / 2 } else { to };
        let dash = if arrow.lost { " stroke-dasharray='4'" } else { "" };
        append(
            &mut svg,
            format_args!(
                "<line x1='{from}' y1='{upper}' x2='{to}' y2='{lower}' stroke='#1f5fa8'{dash} \
                 marker-end='url(#head)'/>"
            ),
        );
        if arrow.lost {
            append(&mut svg, format_args!("<text x='{to}' y='{lower}' fill='#b3261e'>✗</text>"));
        }
    }
    for (number, row) in rows.iter().enumerate() {
        draw(&mut svg, row, y(number), x);
    }
    svg.push_str("</svg>");
    svg
}

fn draw(svg: &mut String, row: &Row, y: usize, x: impl Fn(usize) -> usize) {
    let style = match row.tone {
        TextStyle::Plain => "fill='#222'",
        TextStyle::Scheduled => "fill='#8a4b00' font-weight='bold'",
        TextStyle::Violation => "fill='#b3261e' font-weight='bold'",
    };
    let (text, full) = (quote::html(&shorten(&row.text)), quote::html(&row.text));
    append(
        svg,
        format_args!("<text x='6' y='{}' {style}><title>{full}</title>{text}</text>", y + 4),
    );
    let Some((column, mark)) = row.mark else { return };
    let x = x(column);
    match mark {
        Mark::Event => append(svg, format_args!("<circle cx='{x}' cy='{y}' r='4' fill='#222'/>")),
        Mark::Down | Mark::Up => {
            let (sign, colour) =
                if mark == Mark::Down { ("✗", "#b3261e") } else { ("▲", "#2e7d32") };
            append(
                svg,
                format_args!(
                    "<text x='{x}' y='{}' text-anchor='middle' font-size='16' fill='{colour}'>\
                     {sign}</text>",
                    y + 6
                ),
            );
        }
    }
}

fn append(svg: &mut String, text: fmt::Arguments<'_>) {
    svg.write_fmt(text).expect("a string takes all that is written to it");
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some(_) => text.chars().take(TEXT_CHARS_MAX - 1).chain(['…']).collect(),
        None => text.to_owned(),
    }
}
