//! Time zones as users name them.

use jiff::tz::TimeZone;

/// Looks up a time zone.
///
/// # Errors
/// Returns the problem and its fix.
pub fn time_zone(name: &str) -> Result<TimeZone, String> {
    // The database has `EST`, but without the summer time that its users expect.
    let is_name = name.len() > 4 || name.eq_ignore_ascii_case("UTC");
    let zone = TimeZone::get(name)
        .ok()
        .filter(|it| is_name && !it.is_unknown());
    zone.ok_or_else(|| {
        format!(
            "`{}` is not the name of one time zone; use a name such as Europe/Berlin or UTC",
            model::text::line(name, 64)
        )
    })
}
