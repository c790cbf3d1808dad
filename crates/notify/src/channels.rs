//! One module for each channel type, which renders the message and interprets the service's reply.

pub(crate) mod alertmanager;
mod discord;
mod email;
mod ntfy;
pub(crate) mod pagerduty;
mod slack;
mod teams;
mod telegram;
pub(crate) mod webhook;

use resource::ChannelSpec;

use crate::context::Context;
use crate::message::Message;
use crate::notification::Notification;
use crate::outcome::Outcome;
use crate::state::ChannelState;
use crate::transport::Transport;

/// The inputs of one attempt.
pub(crate) struct Job<'a> {
    pub(crate) transport: Transport,
    pub(crate) notification: &'a Notification,
    pub(crate) context: &'a Context,
    pub(crate) message: Message,
}

/// Success, or the outcome of a failed attempt.
pub(crate) type Sent<T = ()> = Result<T, Outcome>;

pub(crate) async fn send(spec: &ChannelSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    match spec {
        ChannelSpec::Slack(spec) => slack::send(spec, job, state).await,
        ChannelSpec::PagerDuty(spec) => pagerduty::send(spec, job, state).await,
        ChannelSpec::Teams(spec) => teams::send(spec, job).await,
        ChannelSpec::Discord(spec) => discord::send(spec, job).await,
        ChannelSpec::Telegram(spec) => telegram::send(spec, job, state).await,
        ChannelSpec::Ntfy(spec) => ntfy::send(spec, job, state).await,
        ChannelSpec::Email(spec) => email::send(spec, job, state).await,
        ChannelSpec::Webhook(spec) => webhook::send(spec, job, state).await,
        ChannelSpec::Alertmanager(spec) => alertmanager::send(spec, job, state).await,
    }
}
