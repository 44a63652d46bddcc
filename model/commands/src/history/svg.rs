//! Draws conflicting operations as an SVG picture. It is made to be understood without a legend: a
//! sentence on top, then a bar for each operation from call to answer. Steps on the time axis have
//! equal length, since only the order matters. The wrong answer is red and comes last.

use schism_core::quote;
use schism_report::explain::wrapped;
use std::fmt::Write;

/// A picture.
#[derive(Default, Debug)]
pub(super) struct Picture {
    pub title: String,
    pub sentences: Vec<String>,
    pub rows: Vec<Row>,
    pub below: Vec<String>,
}

/// One operation.
#[derive(Default, Debug)]
pub(super) struct Row {
    /// Its line in the file.
    pub line: String,
    pub op: String,
    pub answer: String,
    /// Steps of the call and the answer on the time axis; `None` if there was no answer.
    pub from: usize,
    pub to: Option<usize>,
    /// Whether this answer is wrong.
    pub wrong: bool,
    /// Its position, from 1, in an order that explains the other operations.
    pub position: Option<usize>,
}

const WIDTH: usize = 960;
const LEFT: usize = 340;
const RIGHT: usize = 40;
const ROW: usize = 44;
const LINE: usize = 20;
/// Maximum number of characters beside the bars.
const LETTERS: usize = 35;
/// Maximum number of characters in a line of text.
const COLUMNS: usize = 118;

const STYLE: &str = "text{font:14px system-ui,sans-serif;fill:#1b1f24}\
.t{font-size:18px;font-weight:600}.m{font-family:ui-monospace,monospace;font-size:13px}\
.s{fill:#57606a;font-size:12px}.b{fill:#b6d4fb;stroke:#2f6fbd}.o{stroke-dasharray:4 3}\
.w{fill:#ffc9c4;stroke:#c0281c}.r{fill:#a3160b;font-weight:600}\
.d{fill:#1f4f8b}.n{fill:#fff;font-size:11px;font-weight:600;text-anchor:middle}\
.g{stroke:#d8dee4}";

impl Picture {
    /// The text of the SVG file.
    pub(super) fn svg(&self) -> String {
        let mut text = String::new();
        let mut y = 34;
        self.line(&mut text, "t", y, &self.title);
        y += 10;
        for sentence in &self.sentences {
            for line in wrapped(sentence, COLUMNS) {
                y += LINE;
                self.line(&mut text, "", y, &line);
            }
        }
        y += 26;
        let top = y;
        let positions = self.number_positions();
        for (at, row) in self.rows.iter().enumerate() {
            self.row(&mut text, row, positions[at], y);
            y += ROW;
        }
        let wrong = self.rows.iter().filter(|row| row.wrong).filter_map(|row| row.to);
        for x in wrong.map(|step| self.x(step)) {
            let _ =
                writeln!(text, "<path class=\"g\" d=\"M{x} {top}V{y}\" stroke-dasharray=\"3 3\"/>");
        }
        y += 6;
        for sentence in &self.below {
            for line in wrapped(sentence, COLUMNS) {
                y += LINE;
                self.line(&mut text, "s", y, &line);
            }
        }
        let height = y + 20;
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
             width=\"{WIDTH}\" height=\"{height}\" role=\"img\" aria-label=\"{}\">\n\
             <style>{STYLE}</style>\n<rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n\
             {text}</svg>\n",
            quote::html(&self.title)
        )
    }

    fn line(&self, text: &mut String, class: &str, y: usize, words: &str) {
        let words = quote::html(words);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "<text class=\"{class}\" x=\"20\" y=\"{y}\">{words}</text>");
    }

    fn row(&self, text: &mut String, row: &Row, number_x: usize, y: usize) {
        let middle = y + ROW / 2;
        let (under, class) = (y + ROW, if row.wrong { "w" } else { "b" });
        let strong = if row.wrong { " r" } else { "" };
        let full = quote::html(&format!("{}: {} -> {}", row.line, row.op, row.answer));
        let _ = writeln!(text, "<path class=\"g\" d=\"M20 {under}H{}\"/>", WIDTH - 20);
        let _ = writeln!(text, "<g><title>{full}</title>");
        let op = quote::html(&quote::shorten(&row.op, LETTERS));
        let (upper, lower) = (middle - 3, middle + 14);
        let _ = writeln!(text, "<text class=\"m{strong}\" x=\"20\" y=\"{upper}\">{op}</text>");
        let answer =
            quote::html(&quote::shorten(&format!("{} · {}", row.line, row.answer), LETTERS));
        let _ = writeln!(text, "<text class=\"s{strong}\" x=\"20\" y=\"{lower}\">{answer}</text>");
        let (from, to) = (self.x(row.from), row.to.map_or(WIDTH - 20, |step| self.x(step)));
        let (width, top) = (to - from, middle - 11);
        let open = if row.to.is_none() { " o" } else { "" };
        let _ = writeln!(
            text,
            "<rect class=\"{class}{open}\" x=\"{from}\" y=\"{top}\" width=\"{width}\" height=\"22\" \
             rx=\"4\"/>"
        );
        if let (x, Some(position)) = (number_x, row.position) {
            let base = middle + 4;
            let _ = writeln!(text, "<circle class=\"d\" cx=\"{x}\" cy=\"{middle}\" r=\"9\"/>");
            let _ = writeln!(text, "<text class=\"n\" x=\"{x}\" y=\"{base}\">{position}</text>");
        }
        if row.wrong {
            let (x, base, answer) =
                (from + width / 2, middle + 5, quote::html(&answer_if_it_fits(&row.answer, width)));
            let _ = writeln!(
                text,
                "<text class=\"r\" x=\"{x}\" y=\"{base}\" text-anchor=\"middle\">{answer}</text>"
            );
        }
        text.push_str("</g>\n");
    }

    /// Positions of the numbers inside the bars, so that they increase from left to right.
    fn number_positions(&self) -> Vec<usize> {
        let mut order: Vec<usize> = (0..self.rows.len()).collect();
        order.sort_by_key(|at| self.rows[*at].position);
        let (mut xs, mut last) = (vec![0; self.rows.len()], 0);
        for at in order {
            let row = &self.rows[at];
            let (from, to) = (self.x(row.from), row.to.map_or(WIDTH - 20, |step| self.x(step)));
            let most = to.saturating_sub(12).max(from + 12);
            last = (from + 12).max(last + 20).min(most);
            xs[at] = last;
        }
        xs
    }

    /// The horizontal position of a step.
    fn x(&self, step: usize) -> usize {
        let ends = self.rows.iter().map(|row| row.to.unwrap_or(row.from).max(row.from));
        let steps = ends.max().unwrap_or(0).max(1);
        LEFT + step * (WIDTH - LEFT - RIGHT) / steps
    }
}

/// The answer, if it fits into its bar.
fn answer_if_it_fits(answer: &str, width: usize) -> String {
    if answer.chars().count() * 9 < width { answer.to_owned() } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(from: usize, to: Option<usize>, wrong: bool) -> Row {
        let (op, answer) = ("read k0".to_owned(), "5".to_owned());
        Row { line: "line 1".to_owned(), op, answer, from, to, wrong, position: None }
    }

    #[test]
    fn text_from_a_file_is_escaped_in_the_drawing() {
        let op = "read k0</text><script>alert(\"&\")</script>\u{0}\u{1b}".to_owned();
        let picture =
            Picture { rows: vec![Row { op, ..row(0, Some(1), true) }], ..Picture::default() };
        let svg = picture.svg();
        assert_eq!(svg.matches("<script").count(), 0, "{svg}");
        assert!(svg.contains("&lt;script&gt;alert(&quot;&amp;&quot;)"), "{svg}");
        assert!(svg.chars().all(|c| !c.is_control() || c == '\n'), "{svg}");
    }

    #[test]
    fn bars_are_drawn_at_the_times_of_their_operations() {
        let rows = vec![row(0, Some(2), false), row(1, None, false), row(3, Some(4), true)];
        let picture = Picture { rows, ..Picture::default() };
        assert_eq!([0, 2, 4].map(|step| picture.x(step)), [LEFT, 630, WIDTH - RIGHT]);
        let svg = picture.svg();
        assert!(svg.contains("class=\"b\" x=\"340\" y=\"81\" width=\"290\""), "{svg}");
        assert!(svg.contains("class=\"b o\" x=\"485\" y=\"125\" width=\"455\""), "{svg}");
        assert!(svg.contains("class=\"w\" x=\"775\" y=\"169\" width=\"145\""), "{svg}");
    }
}
