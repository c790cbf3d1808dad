//! `parallax page add`.

use std::io::Read as _;

use clap::Args;
use resource::{Kind, Logo};
use serde_json::{Value, json};

use crate::api::{Error, Options};
use crate::commands::resource::ShowArgs;
use crate::commands::resource_add::create;
use crate::data_format::DataFormat;
use crate::exit;

#[derive(Debug, Args)]
pub(super) struct AddArgs {
    /// Name of the page, which is part of its URL
    name: String,
    /// The heading
    #[arg(long)]
    title: String,
    /// A public name and its monitors, such as Search=docs,docs-eu. For a group, write
    /// 'GROUP > NAME=…'. Repeatable
    #[arg(long, required = true, value_name = "NAME=MONITOR,…", value_parser = component)]
    component: Vec<Value>,
    /// Text below the heading
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Your website
    #[arg(long, value_name = "URL")]
    link: Option<String>,
    /// A PNG, JPEG or WebP image of at most 32 KiB
    #[arg(long, value_name = "FILE", value_parser = logo)]
    logo: Option<String>,
    /// Host name at whose root the page is also served
    #[arg(long, value_name = "HOST")]
    domain: Option<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Parses a value of `--component`.
pub(crate) fn component(text: &str) -> Result<Value, &'static str> {
    let (name, monitors) = text
        .rsplit_once('=')
        .ok_or("give a public name and its monitors, such as Search=docs")?;
    let monitors = Vec::from_iter(monitors.split(',').map(str::trim));
    Ok(match name.split_once(" > ") {
        Some((group, name)) => {
            json!({ "name": name.trim(), "monitors": monitors, "group": group.trim() })
        }
        None => json!({ "name": name.trim(), "monitors": monitors }),
    })
}

fn logo(path: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|it| it.take(Logo::MAX_BYTES as u64 + 1).read_to_end(&mut bytes));
    read.map_err(|error| error.to_string())?;
    Ok(Logo::new(bytes)?.to_url())
}

impl AddArgs {
    pub(super) async fn run(self) -> Result<u8, Error> {
        let Self {
            name, output, api, ..
        } = self;
        let mut spec = json!({ "title": self.title, "components": self.component });
        for (field, value) in [
            ("description", self.description),
            ("link", self.link),
            ("logo", self.logo),
            ("domain", self.domain),
        ] {
            if let Some(value) = value {
                spec[field] = value.into();
            }
        }
        match create(Kind::StatusPage, &name, &spec, output, &api).await? {
            exit::HEALTHY if !output.is_json() => super::show(ShowArgs { name, output, api }).await,
            status => Ok(status),
        }
    }
}
