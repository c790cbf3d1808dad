//! SVG badges and the page's icon. They use presentation attributes, because the content security
//! policy forbids inline styles.

use askama::Template;

use crate::{Error, State, Text};

/// A longer label is shortened with an ellipsis.
const MAX_LABEL_CHARS: usize = 48;
/// The horizontal padding of each half of a badge, in pixels.
const PADDING: u32 = 7;
/// The width of the state's shape and the gap after it, in pixels.
const SHAPE_WIDTH: u32 = 15;

impl State {
    /// Returns the SVG path of the state's shape, in a box of 12 by 12.
    pub(crate) const fn shape(self) -> &'static str {
        match self {
            Self::Operational => "M1 6a5 5 0 1 0 10 0A5 5 0 1 0 1 6",
            Self::NoData => "M1 6a5 5 0 1 0 10 0A5 5 0 1 0 1 6M3 6a3 3 0 1 0 6 0A3 3 0 1 0 3 6",
            Self::Maintenance => "M2 1h3v10H2zM7 1h3v10H7z",
            Self::Degraded => "M6 0l6 6-6 6-6-6z",
            Self::PartialOutage => "M6 .5l6 10.5H0z",
            Self::Outage => "M1 1h10v10H1z",
        }
    }

    /// Returns the state's colour in the light theme, on which white text is legible.
    const fn colour(self) -> &'static str {
        match self {
            Self::Operational => "#0069c2",
            Self::NoData | Self::Maintenance => "#666b70",
            Self::Degraded | Self::PartialOutage => "#9a6a00",
            Self::Outage => "#8f0f2e",
        }
    }
}

#[derive(Template)]
#[template(path = "badge.svg")]
struct Badge<'a> {
    name: &'a Text,
    label: String,
    state: State,
    label_width: u32,
    state_width: u32,
    left: u32,
    right: u32,
}

/// Renders a badge with a name on the left and a state on the right.
///
/// # Errors
/// Returns an error if a value cannot be formatted.
pub fn badge(name: &Text, state: State) -> Result<String, Error> {
    let mut label: String = name.as_str().chars().take(MAX_LABEL_CHARS).collect();
    if label.len() < name.as_str().len() {
        label.push('…');
    }
    let (label_width, state_width) = (width(&label), width(state.label()));
    let badge = Badge {
        name,
        label,
        state,
        label_width,
        state_width,
        left: label_width + 2 * PADDING,
        right: SHAPE_WIDTH + state_width + 2 * PADDING,
    };
    badge.render()
}

/// Renders the page's icon, which shows `state` in the browser's tab.
#[must_use]
pub fn icon(state: State) -> String {
    let (colour, shape) = (state.colour(), state.shape());
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="-4 -4 20 20"><rect x="-4" y="-4" width="20" height="20" rx="5" fill="{colour}"/><path fill="#fff" fill-rule="evenodd" d="{shape}"/></svg>"##
    )
}

/// Estimates the width of `text` in 11 px Verdana, in pixels. The badge sets `textLength`, so the
/// text fits even if the estimate or the font differs.
fn width(text: &str) -> u32 {
    let tenths = text.chars().map(|c| match c {
        'i' | 'j' | 'l' | '\'' => 31,
        ' ' | 'f' | 'r' | 't' | 'I' | '.' | ',' | ':' | '-' | '(' | ')' | '/' => 43,
        'm' | 'w' | 'M' | 'W' | '\u{2e80}'.. => 103,
        'A'..='Z' => 76,
        _ => 66,
    });
    tenths.sum::<u32>().div_ceil(10)
}
