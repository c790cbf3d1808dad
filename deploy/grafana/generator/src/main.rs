//! Generates `deploy/grafana/dashboards` from `deploy/grafana/source`. `make generate` runs it.

mod dashboard;
mod expression;
mod field_config;
mod links;
mod panel;
mod source;
mod states;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use source::Source;

fn main() -> Result<()> {
    for (path, json) in generate()? {
        fs::write(&path, json).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn directory(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name)
}

fn read_sources() -> Result<Vec<Source>> {
    let mut sources: Vec<Source> = Vec::new();
    for entry in fs::read_dir(directory("source"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "yaml") {
            let source = serde_saphyr::from_str(&fs::read_to_string(&path)?);
            sources.push(source.with_context(|| path.display().to_string())?);
        }
    }
    sources.sort_by(|a, b| a.uid.cmp(&b.uid));
    Ok(sources)
}

/// Returns the path and the contents of each dashboard.
fn generate() -> Result<Vec<(PathBuf, String)>> {
    let sources = read_sources()?;
    let file = |source: &Source| {
        let name = source.uid.trim_start_matches("parallax-");
        let json = dashboard::dashboard(source, &sources).with_context(|| name.to_owned())?;
        let path = directory("dashboards").join(format!("{name}.json"));
        Ok((path, format!("{json:#}\n")))
    };
    sources.iter().map(file).collect()
}

#[test]
fn dashboards_match_their_sources() {
    let generated = generate().unwrap();
    for (path, json) in &generated {
        let is_current = fs::read_to_string(path).is_ok_and(|text| text == *json);
        assert!(is_current, "{}: run `make generate`", path.display());
    }
    let files = fs::read_dir(directory("dashboards")).unwrap();
    assert_eq!(files.count(), generated.len(), "a dashboard has no source");
}
