//! `parallax slo add`.

use clap::Args;
use model::Period;
use resource::Kind;
use serde_json::{Value, json};

use crate::api::{Error, Options};
use crate::commands::resource_add::create;
use crate::data_format::DataFormat;

#[derive(Debug, Args)]
pub(super) struct AddArgs {
    /// Name of the SLO
    name: String,
    /// Count the probes of these monitors
    #[arg(
        long,
        value_name = "NAME,…",
        value_delimiter = ',',
        required_unless_present = "label",
        conflicts_with = "label"
    )]
    monitor: Vec<String>,
    /// Count the probes of the monitors with this label. Repeatable
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = crate::commands::token::label)]
    label: Vec<(String, String)>,
    /// Share of probes that must succeed
    #[arg(long, value_name = "PERCENT", default_value = "99.9", value_parser = percent)]
    objective: f64,
    /// The rolling period
    #[arg(long, default_value = "30d", value_parser = ["28d", "30d"])]
    window: String,
    /// Count a probe as failed if it takes longer, such as 800ms
    #[arg(long, value_name = "TIME")]
    latency: Option<Period>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

fn percent(text: &str) -> Result<f64, &'static str> {
    let number = text
        .trim_end_matches('%')
        .parse()
        .ok()
        .filter(|it: &f64| it.is_finite());
    number.ok_or("use a percentage such as 99.9")
}

impl AddArgs {
    pub(super) async fn run(self) -> Result<u8, Error> {
        let spec = json!({
            "monitors": self.monitor, "labels": Value::from_iter(self.label),
            "objective": self.objective, "window": self.window, "latency": self.latency,
        });
        create(Kind::Slo, &self.name, &spec, self.output, &self.api).await
    }
}
