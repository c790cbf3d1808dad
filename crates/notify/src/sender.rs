//! Makes one attempt to send a notification.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use dial::Dialer;
use resource::{Channel, Service};

use crate::channels::{self, Job, descriptor};
use crate::message::Message;
use crate::notification::Notification;
use crate::outcome::Outcome;
use crate::proxy::NotificationProxy;
use crate::state::ChannelState;
use crate::transport::Transport;

/// Sends notifications to channels of any type.
#[derive(Clone)]
pub struct Sender {
    dialer: Dialer,
    proxy: Option<NotificationProxy>,
}

/// The result of [`Sender::send`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// Whether the notification was delivered, and what to do if it was not.
    pub outcome: Outcome,
    /// The state for the incident's next attempt on this channel. A failed attempt can change it too.
    pub state: ChannelState,
}

impl Sender {
    /// Creates a sender that obeys the allow list of `dialer` and trusts its CAs.
    #[must_use]
    pub const fn new(dialer: Dialer) -> Self {
        Self {
            dialer,
            proxy: None,
        }
    }

    /// Sends HTTP requests through a proxy. The dialer's address policy still applies to their
    /// destinations. SMTP connections never use the proxy.
    #[must_use]
    pub fn with_proxy(mut self, proxy: Option<NotificationProxy>) -> Self {
        self.proxy = proxy;
        self
    }

    /// Makes one attempt, without waiting for a rate limit. An HTTP request times out after 15 s. A
    /// mail server has a minute for each step, and 10 minutes to confirm the message.
    ///
    /// `state` is the state that the previous attempt for the same incident and channel returned, or
    /// else the default. `now_ms` is the wall clock in Unix milliseconds.
    pub async fn send(
        &self,
        spec: &Channel,
        notification: &Notification,
        state: &ChannelState,
        now_ms: u64,
    ) -> Attempt {
        let mut state = initial_state(spec, notification, state);
        let job = Job {
            transport: Transport::new(self.dialer.clone(), self.proxy.clone(), spec, now_ms),
            notification,
            message: Message::for_channel(spec, notification),
        };
        let outcome = match Box::pin(channels::send(spec, &job, &mut state)).await {
            Ok(()) => descriptor(spec).success(),
            Err(failure) => failure,
        };
        if outcome.is_success() {
            state.accept(&notification.event);
        }
        Attempt { outcome, state }
    }
}

/// Returns the part of a stored state that is valid for an attempt on this channel.
pub(crate) fn initial_state(
    spec: &Channel,
    notification: &Notification,
    state: &ChannelState,
) -> ChannelState {
    let destination = destination(spec);
    let is_incident = notification.event.incident().is_some();
    if is_incident && state.destination == destination {
        state.clone()
    } else {
        ChannelState {
            destination,
            mailed: state.mailed.clone(),
            pages: state.pages.clone(),
            is_quiet: state.is_quiet,
            ..ChannelState::default()
        }
    }
}

/// Returns a hash of the settings that determine where stored message IDs are valid.
fn destination(spec: &Channel) -> String {
    let scope = descriptor(spec).message_id_scope();
    // The stored states of Google Chat channels have the hash of a text that starts with `slack`.
    let service = if spec.service() == Service::GoogleChat {
        Service::Slack
    } else {
        spec.service()
    };
    let identity = format!("{service} {scope}");
    STANDARD_NO_PAD.encode(&digest(&SHA256, identity.as_bytes()).as_ref()[..6])
}
