//! The SVG elements that reports are drawn with. Their colours come from classes in the page's style sheet.

use svg::Document;
use svg::node::element::{Line, Rectangle, Text};

/// An empty picture, with a description for screen readers.
pub fn picture(width: f64, height: f64, description: &str) -> Document {
    Document::new().set("viewBox", (0, 0, width, height)).set("role", "img").set("aria-label", description)
}

/// Text that is centred on a point of its baseline.
pub fn label(class: &str, (x, y): (f64, f64), text: &str) -> Text {
    Text::new(text).set("class", class).set("x", rounded(x)).set("y", rounded(y)).set("text-anchor", "middle")
}

/// A horizontal line.
pub fn rule(class: &str, left: f64, right: f64, y: f64) -> Line {
    let line = Line::new().set("class", class);
    line.set("x1", rounded(left)).set("x2", rounded(right)).set("y1", rounded(y)).set("y2", rounded(y))
}

/// A rectangle, given its top left corner.
pub fn rectangle(class: &str, (x, y): (f64, f64), width: f64, height: f64) -> Rectangle {
    let placed = Rectangle::new().set("class", class).set("x", rounded(x)).set("y", rounded(y));
    placed.set("width", rounded(width)).set("height", rounded(height))
}

/// A point of a path or polygon.
pub fn vertex(x: f64, y: f64) -> (f64, f64) {
    (rounded(x), rounded(y))
}

/// More digits would only make the page larger.
fn rounded(pixels: f64) -> f64 {
    (pixels * 100.0).round() / 100.0
}
