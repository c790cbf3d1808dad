//! Decides what an HTTP reply means: success, a passing fault, a bad message or a dead channel.
//!
//! The status is not enough. Several services report a dead credential or destination with 400,
//! and some report a failure in the body of a 200.

use resource::ChannelType;

use crate::outcome::Outcome;
use crate::transport::Response;

/// Phrases, in lower case, by which a service rejects every message of a channel, and the fix.
/// JSON is matched in its compact form.
const fn dead_channel(service: ChannelType) -> (&'static [&'static str], &'static str) {
    match service {
        ChannelType::Slack => (
            &[
                "invalid_token",
                "no_service",
                "no_active_hooks",
                "no_team",
                "team_disabled",
                "user_not_found",
                "channel_not_found",
                "channel_is_archived",
                "action_prohibited",
                "posting_to_general_channel_denied",
            ],
            "create a new incoming webhook for a channel that exists",
        ),
        ChannelType::PagerDuty => (
            &["routing key", "routing_key", "integration key"],
            "set `routing_key` to the key of an Events API v2 integration, and `base_url` to the \
             account's region",
        ),
        ChannelType::Teams => (
            &[
                "workflowtriggerisnotenabled",
                "workflownotfound",
                "apiversion",
                "triggerrequestmethodnotvalid",
                "triggerinputschemamismatch",
            ],
            "turn the workflow on, or create a new one, and copy its whole URL",
        ),
        // An unknown channel or webhook, a bad token, an archived or locked thread, a forum without
        // a thread, and an ID that is not a number.
        ChannelType::Discord => (
            &[
                "\"code\":10003",
                "\"code\":10015",
                "\"code\":50027",
                "\"code\":50083",
                "\"code\":160005",
                "\"code\":220001",
                "is not snowflake",
            ],
            "check the webhook's URL; a forum needs `?thread_id=ID` of an open thread",
        ),
        ChannelType::Telegram => (
            &[
                "chat not found",
                "user not found",
                "thread not found",
                "topic_closed",
                "topic_deleted",
                "not enough rights",
                "have no rights",
                "need administrator rights",
                "chat_admin_required",
                "chat_restricted",
                "_forbidden",
                "channel_private",
                "peer_id_invalid",
                "deactivated",
            ],
            "check `chat_id`, and let the bot post in that chat or topic",
        ),
        // An invalid topic, and a reserved one.
        ChannelType::Ntfy => (
            &["\"code\":40009", "\"code\":40010"],
            "choose another topic",
        ),
        ChannelType::Email | ChannelType::Webhook | ChannelType::Alertmanager => (&[], ""),
    }
}

/// Returns the failure that `response` reports, if any.
pub(crate) fn check(response: &Response) -> Result<(), Outcome> {
    let text = response.text.to_ascii_lowercase();
    let status = match response.status.as_u16() {
        200..300 => match failure_in_body(response, &text) {
            Some(status) => status,
            None => return Ok(()),
        },
        status => status,
    };
    let error = response.description.clone();
    let (phrases, fix) = dead_channel(response.service);
    Err(match status {
        408 | 429 | 500.. => response.retry(),
        _ if phrases.iter().any(|phrase| text.contains(phrase)) => {
            Outcome::disable(format!("{error}; {fix}"))
        }
        // These are usually self-hosted, and a proxy such as Traefik answers 404 while they restart.
        404 if [ChannelType::Ntfy, ChannelType::Alertmanager].contains(&response.service) => {
            Outcome::retry(format!("{error}; if this lasts, check the channel's URL"))
        }
        401..=405 | 410 => {
            Outcome::disable(format!("{error}; check the channel's URL and credentials"))
        }
        // The cause is unknown, so it may pass.
        200..300 => response.retry(),
        _ => Outcome::DeadLetter { error },
    })
}

/// Returns the status to act on if the body of a 2xx response shows that nothing was delivered.
fn failure_in_body(response: &Response, text: &str) -> Option<u16> {
    // The specification lets a webhook's receiver answer with any body.
    if response.service == ChannelType::Webhook {
        return None;
    }
    let (json, text) = (&response.json, text.trim_start());
    if json.is_object() {
        let has_error = json["error"].is_object() || json["error"].as_str() > Some("");
        let has_failed = has_error || json["ok"] == false || json["success"] == false;
        return has_failed.then_some(200);
    }
    // A Teams connector quotes the status of the service behind it. It does so with 400 for a
    // removed channel and with 401 for a passing fault, so only these statuses are reliable.
    if let Some((_, rest)) = text.split_once("returned http error ") {
        let status = rest.get(..3).and_then(|digits| digits.parse().ok());
        return status
            .filter(|it| matches!(it, 403 | 404 | 410 | 413))
            .or(Some(200));
    }
    // No service answers with a web page. One comes from a sign-in gateway or a wrong URL.
    let is_page = text.starts_with("<!doctype html") || text.starts_with("<html");
    let (phrases, _) = dead_channel(response.service);
    let is_refusal = text.contains("delivery failed") || phrases.contains(&text.trim_end());
    (is_page || is_refusal).then_some(200)
}
