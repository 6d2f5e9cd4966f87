// Durations and times. Every time is shown in the browser's zone.

function duration(ms) {
  const s = Math.max(0, ms / 1000);
  if (s < 60) return s.toFixed(s < 10 ? 1 : 0) + " s";
  if (s < 3600) return Math.floor(s / 60) + " min";
  if (s < 86400) return Math.floor(s / 3600) + " h " + Math.floor(s / 60 % 60) + " min";
  return Math.floor(s / 86400) + " d " + Math.floor(s / 3600 % 24) + " h";
}

// clockTime and dateTime use one format in every locale: 22:18:16 and 2026-01-02 22:18:16.
const twoDigits = n => String(n).padStart(2, "0");
const clockTime = d => [d.getHours(), d.getMinutes(), d.getSeconds()].map(twoDigits).join(":");
const dateTime = d => [d.getFullYear(), d.getMonth() + 1, d.getDate()].map(twoDigits).join("-") + " " + clockTime(d);

// shortTime formats a time in ms or from the API. It omits today's date.
function shortTime(time) {
  const d = new Date(time);
  return d.toDateString() == new Date().toDateString() ? clockTime(d) : dateTime(d);
}

function timeLabel(time) {
  const e = el("time", "dim", shortTime(time)), d = new Date(time);
  e.title = `${dateTime(d)}.${String(d.getMilliseconds()).padStart(3, "0")}`;
  return e;
}

// zonedTime matches a time with its zone, as from phrase.Time and phrase.Stall in Go, or in RFC 3339.
const zonedTime = /\b((?:Mon|Tues|Wednes|Thurs|Fri|Satur|Sun)day )?(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d)(:\d\d)?(?:\.\d+)?(?:Z\b| UTC\b| ?([+-]\d\d):?(\d\d)\b)/g;

// withLocalTimes converts the times in a message of the daemon.
function withLocalTimes(text) {
  return text.replace(zonedTime, (all, weekday, date, minute, second, zoneHours = "+00", zoneMinutes = "00") => {
    const d = new Date(`${date}T${minute}${second || ""}${zoneHours}:${zoneMinutes}`);
    if (isNaN(d)) return all;
    return (weekday ? d.toLocaleDateString("en", {weekday: "long"}) + " " : "") + dateTime(d).slice(0, second ? undefined : -3);
  });
}

// messageFields are the fields of the API in which the daemon's messages can contain a time.
const messageFields = new Set(["text", "why", "Cause", "cause", "owner_reason"]);

// parseReply decodes a reply of the API, and converts the times in its messages.
const parseReply = json => JSON.parse(json, (field, value) => messageFields.has(field) && typeof value == "string" ? withLocalTimes(value) : value);
