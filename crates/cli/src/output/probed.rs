//! The result of a probe from either this host or the mesh.

use serde::{Serialize, Serializer};

use super::regional::{self, RegionalRun};
use super::{Format, Run, github, junit, markdown};
use crate::style::Canvas;

/// A finished run. It serializes as the document that `parallax probe` prints.
#[derive(Debug)]
pub(crate) enum Probed {
    Local(Box<Run>),
    Regional(Box<RegionalRun>),
}

impl Probed {
    pub(super) fn code(&self) -> u8 {
        match self {
            Self::Local(run) => run.code,
            Self::Regional(run) => run.code,
        }
    }

    pub(super) fn line(&self) -> String {
        match self {
            Self::Local(run) => run.line(),
            Self::Regional(run) => run.line(),
        }
    }

    /// Returns the verdict as one word, and the reason of a failure.
    pub(super) fn keywords(&self) -> (&str, String) {
        match self {
            Self::Local(run) => (run.result_keyword(), github::reason(run).to_owned()),
            Self::Regional(run) => (run.result_keyword(), run.reason()),
        }
    }

    pub(super) fn render(&self, format: Format, canvas: Canvas) -> String {
        match self {
            Self::Local(run) => super::render(run, format, canvas),
            Self::Regional(run) => regional::render(run, format, canvas),
        }
    }

    /// Renders the Markdown for GitHub's step summary.
    pub(super) fn summary(&self) -> String {
        match self {
            Self::Local(run) => markdown::summary(run),
            Self::Regional(run) => regional::summary(run),
        }
    }

    pub(super) fn suites(&self) -> Vec<junit::Suite> {
        match self {
            Self::Local(run) => vec![junit::Suite::from_run(run, "")],
            Self::Regional(run) => regional::suites(run),
        }
    }
}

impl Serialize for Probed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Local(run) => run.document.serialize(serializer),
            Self::Regional(run) => run.document.serialize(serializer),
        }
    }
}
