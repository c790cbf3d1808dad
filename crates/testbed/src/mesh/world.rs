//! A client for the world's fault-injection API.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::Context as _;
use http::Method;
use serde_json::{Value, json};

use super::client::Client;
use crate::proxy::Fault;
use crate::server::script::Script;
use crate::world::messages::{self, Message};
use crate::world::notifications::Notification;

/// A client for one running world.
#[derive(Debug, Clone)]
pub(crate) struct World(Client);

impl World {
    pub(crate) const fn new(control: SocketAddr) -> Self {
        Self(Client::new(control, None))
    }

    /// Returns `true` if the API responds.
    pub(crate) async fn is_open(&self) -> bool {
        self.paths().await.is_ok()
    }

    /// Returns the current fault of each path.
    pub(crate) async fn paths(&self) -> anyhow::Result<BTreeMap<String, Fault>> {
        let response = self.0.call(Method::GET, "/paths", None).await?;
        let body = response.ok("GET /paths")?;
        serde_json::from_value(body).context("GET /paths: unexpected response")
    }

    /// Returns the notifications received from Alertmanager, oldest first.
    pub(crate) async fn notifications(&self) -> anyhow::Result<Vec<Notification>> {
        let context = "GET /notifications";
        let response = self.0.call(Method::GET, "/notifications", None).await?;
        serde_json::from_value(response.ok(context)?)
            .context("GET /notifications: unexpected response")
    }

    /// Returns the messages received from the coordinator's channel, oldest first.
    pub(crate) async fn messages(&self) -> anyhow::Result<Vec<Message>> {
        let response = self.0.call(Method::GET, messages::PATH, None).await?;
        serde_json::from_value(response.ok("GET /messages")?)
            .context("GET /messages: unexpected response")
    }

    pub(crate) async fn break_path(&self, name: &str, fault: Fault) -> anyhow::Result<()> {
        let body = serde_json::to_value(fault)?;
        self.put(&format!("/paths/{name}"), &body).await
    }

    pub(crate) async fn script(&self, server: &str, script: &Script) -> anyhow::Result<()> {
        let body = serde_json::to_value(script)?;
        self.put(&format!("/servers/{server}/script"), &body).await
    }

    /// Starts or stops a server.
    pub(crate) async fn set_running(&self, server: &str, up: bool) -> anyhow::Result<()> {
        let action = if up { "up" } else { "down" };
        self.put(&format!("/servers/{server}/{action}"), &json!({}))
            .await
    }

    /// Removes all faults.
    pub(crate) async fn repair(&self) -> anyhow::Result<()> {
        for (name, fault) in self.paths().await? {
            if fault != Fault::None {
                self.break_path(&name, Fault::None).await?;
            }
        }
        let response = self.0.call(Method::GET, "/servers", None).await?;
        let servers = response.ok("GET /servers")?;
        for (name, server) in servers.as_object().into_iter().flatten() {
            if server["up"] != json!(true) {
                self.set_running(name, true).await?;
            }
            if server["script"] != Value::Null {
                self.script(name, &Script::default()).await?;
            }
        }
        Ok(())
    }

    async fn put(&self, path: &str, body: &Value) -> anyhow::Result<()> {
        let response = self.0.call(Method::PUT, path, Some(body)).await?;
        response.ok(&format!("PUT {path}")).map(|_| ())
    }
}
