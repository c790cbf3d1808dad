//! The sections and buttons of a monitor's form.

use model::{MonitorDefinition, TargetUrl};
use pages::Input;

use super::{Mode, new_name};
use crate::access::keys::Scope;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::setup::{advanced, arguments, calls, credential, ignore, trial};

const EXAMPLE_URL: &str = "https://mcp.example.com/mcp";

pub(super) async fn declare(form: &mut Form<'_>, mode: Mode<'_>) -> Result<(), Failure> {
    let hint = format!("The MCP endpoint, such as {EXAMPLE_URL}.");
    form.row([field("url", "Server URL", Input::Text, &hint)]);
    let url = form.get("url").parse::<TargetUrl>().ok();
    if url.is_none() && !form.values.has("interval") && matches!(mode, Mode::Add) {
        // Without a trial, this action only shows the other fields.
        let button = if trial::is_possible(form.visit) {
            ("probe", "Try the server")
        } else {
            ("continue", "Continue")
        };
        form.content.buttons.push(button);
        return Ok(());
    }
    let stored = mode.stored().map(|it| &it.spec);
    declare_login(form, stored);
    let mut tools = arguments::trial_tools(form);
    if tools.is_none()
        && let Some(stored) = mode.stored()
        && Some(&stored.spec.url) == url.as_ref()
    {
        tools = arguments::tools(form.visit, &stored.monitor.id).await;
    }
    let tools = tools.unwrap_or_default();
    calls::declare(form, stored.map_or(&[], |it| &it.calls), &tools);
    declare_widgets(form);
    let defaults = MonitorDefinition::new(EXAMPLE_URL.parse().map_err(Failure::internal)?);
    declare_name(form, mode, url.as_ref(), &defaults);
    advanced::declare(form, &defaults);
    ignore::declare(form);
    let trial_label = if form.content.trial.is_some() {
        "Try again"
    } else {
        "Try the server"
    };
    let buttons = [
        form.visit
            .has_scope(Scope::Probe)
            .then_some(("probe", trial_label)),
        (!tools.is_empty()).then_some(("arguments", "Show arguments")),
        Some(("save", "Save monitor")),
    ];
    form.content
        .buttons
        .splice(0..0, buttons.into_iter().flatten());
    Ok(())
}

fn declare_login(form: &mut Form<'_>, stored: Option<&MonitorDefinition>) {
    let is_needed = form.content.trial.as_ref().is_some_and(trial::is_refused);
    form.section(
        "Login",
        "For a server that needs a token, an API key or OAuth.",
    )
    .is_folded = !is_needed;
    credential::declare(form, stored);
    let check = Input::Checks(options([("true", "Check the login")]));
    let hint =
        "Checks that a new user can begin a login. Without a credential, a 401 then counts as up.";
    form.row([field("login_check", "OAuth", check, hint)]);
}

fn declare_widgets(form: &mut Form<'_>) {
    let is_set = form.get("widgets") == "true";
    form.section("Widgets", "For a server whose tools show HTML widgets.")
        .is_folded = !is_set;
    let check = Input::Checks(options([("true", "Check the widgets")]));
    let hint = "Warns if a widget, or one of its scripts or style sheets, cannot load.";
    form.row([field("widgets", "MCP Apps", check, hint)]);
}

fn declare_name(
    form: &mut Form<'_>,
    mode: Mode<'_>,
    url: Option<&TargetUrl>,
    defaults: &MonitorDefinition,
) {
    let text = |name, label, hint| field(name, label, Input::Text, hint);
    form.section("Name and schedule", "");
    form.row([text(
        "display_name",
        "Display name",
        "Shown on pages and in alerts.",
    )]);
    if !matches!(mode, Mode::Edit(_)) {
        let derived = url
            .and_then(|url| new_name(form, url).ok())
            .map(|name| name.to_string());
        let hint = "Permanent, for commands and metrics. By default, it follows the display name.";
        form.row([text("name", "Name", hint).with_default(derived.unwrap_or_default())]);
    }
    form.row([
        text("interval", "Interval", "From 10s to 24h, for each agent.")
            .with_default(defaults.interval),
        text("labels", "Labels", "Such as team=docs, env=prod."),
    ]);
}
