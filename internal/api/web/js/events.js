// Recent events of all nodes.

const maxEvents = 200, collapsedEvents = 8, collapsedMoves = 4;

// recentEvents is sorted newest first, and null before the first reply.
let recentEvents = null;
let allEventsShown = false;

// displayText is events.Event.Display: it names a member instead of its address, and only once.
function displayText(e) {
  if (e.reason == "member_dead" && e.member) return e.member + " is unreachable"; // it may only be cut off
  const text = e.peer_name ? e.text.replace(e.peer, () => e.peer_name) : e.text;
  const suffix = ` (after ${e.predecessor})`, short = text.endsWith(suffix) ? text.slice(0, -suffix.length) : text;
  return short.split(" ").includes(e.predecessor) ? short : text;
}

// storeEvents merges a reply into the known events, so those of a node that fails later stay.
function storeEvents(reply) {
  const received = reply.reverse().map(e => ({...e, text: displayText(e)}));
  const byID = new Map([...received, ...(recentEvents || [])].map(e => [`${e.node} ${e.seq}`, e]));
  recentEvents = [...byID.values()].sort((a, b) => Date.parse(b.at) - Date.parse(a.at)).slice(0, maxEvents);
}

// groupEvents joins the same event on several nodes within a second into one, with a list of nodes.
function groupEvents(events) {
  const groups = [];
  for (const e of events) {
    const same = groups.findLast(g => g.text == e.text && g.instance == e.instance && Date.parse(g.at) - Date.parse(e.at) < 1000);
    if (same && !same.nodes.includes(e.node)) same.nodes.push(e.node);
    else groups.push({...e, nodes: [e.node]});
  }
  return groups;
}

function eventItem(e) {
  const at = new Date(e.at), today = at.toDateString() == new Date().toDateString();
  const time = el("time", "dim", today ? clockTime(at) : dateTime(at));
  time.title = e.at;
  const className = e.kind == "ALARM" ? "bad" : e.to == "MASTER" ? "strong" : "";
  return el("li", "", time, span("", e.nodes.length > 3 ? e.nodes.length + " nodes" : e.nodes.sort().join(", ")), span(className, e.instance && !e.text.startsWith(e.instance) && e.instance + ": ", e.text));
}

// firstEvents returns the events of the collapsed list. It always has the latest moves, so that gossip cannot hide them.
function firstEvents(events) {
  const moves = events.filter(e => e.to == "MASTER").slice(0, collapsedMoves);
  const chosen = [...moves, ...events.filter(e => !moves.includes(e))].slice(0, collapsedEvents);
  return events.filter(e => chosen.includes(e));
}

function renderEvents() {
  const query = $("find").value.trim().toLowerCase();
  const found = groupEvents(recentEvents || []).filter(e => [...e.nodes, e.instance, e.text].join(" ").toLowerCase().includes(query));
  const empty = !recentEvents ? "Not loaded yet." : query ? "No matching events." : "No events in the last hour.";
  update($("events"), found.length ? (allEventsShown ? found : firstEvents(found)).map(eventItem) : el("li", "dim", empty));
  update($("more-events"), found.length > collapsedEvents && disclosure("events", allEventsShown ? "Show fewer" : `Show all ${found.length}`, allEventsShown, () => {
    allEventsShown = !allEventsShown;
    renderEvents();
  }));
}
