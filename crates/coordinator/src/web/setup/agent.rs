//! The forms that enrol and revoke an agent, and the page that waits for it.

use api_types::agents::{AgentList, Token};
use api_types::{AgentNetwork, Installer};
use axum::Extension;
use axum::extract::Path;
use dial::proxy_argument;
use http::{Request, StatusCode};
use model::agent_command;
use pages::{FormContent, FormPage, Input};
use serde_json::Map;

use crate::access::keys::Scope;
use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::form::{Form, field};
use crate::web::visit::{Page, Visit, done};

const MESH: (&str, &str) = ("/ui/mesh", "Mesh");
const RUN: &str = "Run this on the agent's machine within an hour. The token works once, and is not shown again. \
    With the coordinator's --release-dir and --external-url, this command also installs the agent.";
const INSTALL: &str = "Paste this on the agent's machine within an hour. It installs, enrols and starts the agent. The token works \
    once, and is not shown again. Open UDP port 7444 between your agents for peer measurements, or remove --peer-port 7444.";

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Agents,
        "/ui/agents/new",
        "Add an agent",
        MESH,
    )?;
    form.content.intro = "Agents that differ in both region and provider count as independent.";
    form.row([
        field(
            "region",
            "Region",
            Input::Text,
            "Where it runs, such as frankfurt.",
        ),
        field(
            "provider",
            "Provider",
            Input::Text,
            "Whose network it is in, such as hetzner.",
        ),
        field("agent", "Name", Input::Text, "").with_default("A generated name"),
    ]);
    form.section("Connection", "");
    form.row([field(
        "endpoint",
        "Coordinator's address",
        Input::Text,
        "The host and port at which the agent's machine reaches this coordinator.",
    )]);
    declare_network(&mut form);
    form.content.buttons = vec![("save", "Get the command")];
    if !visit.is_submission() {
        form.values.add(
            "endpoint",
            visit.state().options.endpoint.clone().unwrap_or_default(),
        );
        return form.show(None).await;
    }
    let network = match read_network(&form) {
        Ok(network) => network,
        Err(failure) => return form.show(Some(failure)).await,
    };
    let given = [
        ("region", form.get("region")),
        ("provider", form.get("provider")),
        ("ttl", "1h"),
    ];
    let mut request = Map::from_iter(given.map(|(name, value)| (name.to_owned(), value.into())));
    form.copy(&["agent", "endpoint"], &mut request);
    let installer: Option<Installer> = visit.api.find("/installer").await?;
    let token: Token = match visit.api.post("/tokens", &request.into()).await {
        Ok(response) => decode(response).await?,
        Err(failure) => return form.show(Some(failure)).await,
    };
    let command = match installer {
        Some(it) => it.install_line(&token.token, false, &network),
        None => agent_command(&token.agent, &token.token) + &network.flags(),
    };
    page(&visit, &token.agent, Some(command)).await
}

fn declare_network(form: &mut Form<'_>) {
    let text = |name, label, hint| field(name, label, Input::Text, hint);
    form.section(
        "Private networks and proxies",
        "For an agent inside a company network.",
    )
    .is_folded = true;
    form.row([
        text("allow", "Private networks to probe", "Such as 10.1.0.0/16."),
        text(
            "probe_proxy",
            "Proxy for probes",
            "Such as http://proxy.example.com:3128.",
        ),
        text(
            "link_proxy",
            "Proxy to the coordinator",
            "The download uses it too.",
        ),
    ]);
}

fn read_network(form: &Form<'_>) -> Result<AgentNetwork, Failure> {
    let proxy = |name: &str| {
        let url = form.text(name).map(|url| proxy_argument(&url));
        url.transpose()
            .map_err(|problem| Failure::field(&format!("/{name}"), problem))
    };
    let allow = form
        .list("allow")
        .into_iter()
        .map(|text| match text.parse::<dial::Allow>() {
            Ok(network) => Ok(network.to_string()),
            Err(problem) => Err(Failure::field("/allow", problem.to_string())),
        });
    Ok(AgentNetwork {
        allow: allow.collect::<Result<_, _>>()?,
        probe_proxy: proxy("probe_proxy")?,
        link_proxy: proxy("link_proxy")?,
    })
}

pub(super) async fn revoke(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = format!("/agents/{}", encode(&name));
    let mut form = Form::new(
        &visit,
        Scope::Agents,
        &format!("/ui{path}/revoke"),
        &format!("Revoke the agent {name}?"),
        MESH,
    )?;
    let AgentList { agents, .. } = visit.api.get("/agents").await?;
    if agents.iter().all(|it| it.id != name) {
        return Err(Failure::new(
            StatusCode::NOT_FOUND,
            "No agent has this name. The Mesh page lists them.",
        ));
    }
    if !agents.iter().any(|it| it.id != name && it.connected) {
        form.content
            .warnings
            .push("No other agent is connected, so no results will arrive.".to_owned());
    }
    form.content.intro = "This disconnects the agent, which then needs a new token to rejoin. If its machine was compromised, also replace the credentials of its monitors.";
    form.content.buttons = vec![("revoke", "Revoke")];
    if !visit.is_submission() {
        return form.show(None).await;
    }
    match visit
        .api
        .send(Request::post(format!("/api/v1{path}/revoke")), None)
        .await
    {
        Ok(_) => done(MESH.0, "revoked"),
        Err(failure) => form.show(Some(failure)).await,
    }
}

pub(super) async fn wait(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    page(&visit, &name, None).await
}

async fn page(visit: &Visit, name: &str, command: Option<String>) -> Page {
    let AgentList { agents, .. } = visit.api.get("/agents").await?;
    let progress = match agents.iter().find(|it| it.id == name && it.connected) {
        Some(it) => (
            true,
            format!(
                "{name} is connected, from {} at {}.",
                it.region, it.provider
            ),
        ),
        None => (false, "Waiting for the agent to connect.".to_owned()),
    };
    let can_install = visit.has_scope(Scope::Agents)
        && visit.api.find::<Installer>("/installer").await?.is_some();
    let form = FormContent {
        title: "Start the agent".to_owned(),
        intro: if can_install { INSTALL } else { RUN },
        parent: (MESH.0.to_owned(), MESH.1.to_owned()),
        progress: Some(progress),
        command,
        ..FormContent::default()
    };
    let url = format!("/ui/agents/{}/setup", encode(name));
    visit.render(&FormPage {
        frame: visit.frame(&url).await?,
        form: &form,
    })
}
