// Recent moves of the addresses, with their causes.

const maxListedMoves = 200, collapsedMoves = 5;

// recentMoves is sorted newest first, and null before the first reply. It covers the time from movesSince, in ms.
let recentMoves = null;
let movesSince = 0;

// movesPeriodMS is a day, or the range of the timelines if that is longer.
const movesPeriodMS = () => Math.max(24 * 3600e3, loadedRangeMS());

// storeMoves takes a reply of /v1/moves that begins at since.
function storeMoves(reply, since) {
  recentMoves = (reply.moves || []).reverse().map(m => ({...m, ms: Date.parse(m.at)}));
  movesSince = Math.max(since, Date.parse(reply.lost_until) || 0);
}

// groupMoves joins the instances that have moved together, within two seconds and for one cause.
function groupMoves(moves) {
  const groups = [], latest = new Map();
  for (const m of moves) {
    const topic = JSON.stringify([m.from, m.to, m.cause]), same = latest.get(topic);
    if (same && same[0].ms - m.ms < 2000 && !same.some(other => other.instance == m.instance)) {
      same.push(m);
    } else {
      groups.push([m]);
      latest.set(topic, groups.at(-1));
    }
  }
  return groups;
}

function holderChange(m) {
  if (!m.to) return span("bad", m.from ? "released by " + m.from : "released");
  return span("strong", m.from == m.to ? "regained by " + m.to : m.from ? `${m.from} to ${m.to}` : "taken by " + m.to);
}

// vacancyBound is the longest time for which one of the moves may have left its address without a holder.
function vacancyBound(moves) {
  if (!moves.every(m => m.vacant_max_ms)) return "";
  const ms = Math.max(...moves.map(m => m.vacant_max_ms));
  return "at most " + (ms < 1000 ? ms + " ms" : ms < 120e3 ? Math.ceil(ms / 100) / 10 + " s" : Math.ceil(ms / 60e3) + " min"); // a bound is rounded up
}

function moveRow(headings, group) {
  const m = group.at(-1), names = group.map(x => x.instance).sort(), isLong = names.length > 2;
  const instances = isLong ? el("details", "", el("summary", "", `${names[0]} and ${names.length - 1} more`), lines(names.slice(1))) : lines(names);
  return row(`${m.instance} ${m.from} ${m.to} ${Math.round(m.ms / 1000)}`, headings,
    [timeLabel(m.at), instances, holderChange(m), [m.cause, m.planned && span("dim", " (planned)")], vacancyBound(group)]);
}

function renderMoves() {
  const headings = ["When", "Instance", "Holder", "Cause", "Without a holder"], matches = historyFilter();
  const found = groupMoves((recentMoves || []).filter(m => matches(m.instance, m.from, m.to, m.cause)));
  const listed = found.slice(0, selected.moves ? maxListedMoves : collapsedMoves);
  const empty = !recentMoves ? "Not loaded yet." : searchText() ? "No matching moves." : "No moves.";
  update($("moves-period"), recentMoves && "since " + shortTime(movesSince));
  update($("moves"), found.length ? table(headings, listed.map(group => moveRow(headings, group))) : el("p", "dim", empty));
  update($("more-moves"), listFooter("moves", found.length, collapsedMoves, maxListedMoves, "keepmesh moves"));
}
