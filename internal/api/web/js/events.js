// Recent events of all nodes.

// The page keeps and searches maxStoredEvents, and lists at most maxListedEvents of them.
const maxStoredEvents = 20000, maxListedEvents = 200, collapsedEvents = 8, collapsedTakeovers = 4;

// recentEvents is sorted newest first, and null before the first reply. It covers the time from eventsSince, in ms.
let recentEvents = null;
let eventsSince = 0;

// displayText is events.Event.Display: it names a member instead of its address, and only once.
function displayText(e) {
  if (e.reason == "member_dead" && e.member) return e.member + " is unreachable"; // it may only be cut off
  const text = e.peer_name ? e.text.replace(e.peer, () => e.peer_name) : e.text;
  const suffix = ` (after ${e.predecessor})`, short = text.endsWith(suffix) ? text.slice(0, -suffix.length) : text;
  return short.split(" ").includes(e.predecessor) ? short : text;
}

const eventID = e => `${e.node} ${e.seq}`;

// storeEvents merges a reply that begins at since into the known events, so those of a node that fails later stay.
function storeEvents(reply, since) {
  const received = reply.reverse().map(e => ({...e, text: displayText(e), ms: Date.parse(e.at)}));
  const byID = new Map([...received, ...(recentEvents || [])].map(e => [eventID(e), e]));
  recentEvents = [...byID.values()].sort((a, b) => b.ms - a.ms).slice(0, maxStoredEvents);
  // A page that was asleep has missed events, so its period begins again.
  const isContinued = eventsSince && since <= eventFeed.loadedAt + connection.clockOffset;
  if (!isContinued) eventsSince = since;
  if (byID.size > maxStoredEvents) eventsSince = Math.max(eventsSince, recentEvents.at(-1).ms);
}

// groupEvents joins the same event on several nodes within a second into one, with a list of nodes. A
// group has the ID of its oldest event, which stays the same while other nodes join it.
function groupEvents(events) {
  const groups = [], latest = new Map();
  for (const e of events) {
    const topic = `${e.instance} ${e.text}`, same = latest.get(topic);
    if (same && same.ms - e.ms < 1000 && !same.nodes.includes(e.node)) {
      same.nodes.push(e.node);
      same.id = eventID(e);
    } else {
      groups.push({...e, nodes: [e.node], id: eventID(e)});
      latest.set(topic, groups.at(-1));
    }
  }
  return groups;
}

function eventItem(e) {
  const className = e.kind == "ALARM" ? "bad" : e.to == "MASTER" ? "strong" : "";
  const nodes = e.nodes.length > 3 ? e.nodes.length + " nodes" : e.nodes.sort().join(", ");
  return keyed(e.id, el("li", "", timeLabel(e.at), span("", nodes), span(className, e.instance && !e.text.startsWith(e.instance) && e.instance + ": ", e.text)));
}

// firstEvents returns the events of the collapsed list. It always has the latest takeovers, so that gossip cannot hide them.
function firstEvents(events) {
  const moves = events.filter(e => e.to == "MASTER").slice(0, collapsedTakeovers);
  const chosen = [...moves, ...events.filter(e => !moves.includes(e))].slice(0, collapsedEvents);
  return events.filter(e => chosen.includes(e));
}

// listFooter has the button that expands a list of count entries, and a note if only the latest max are listed.
function listFooter(kind, count, collapsed, max, command) {
  const isOpen = !!selected[kind], label = isOpen ? "Show fewer" : count > max ? `Show the latest ${max}` : `Show all ${count}`;
  return [
    count > collapsed && disclosure(kind, label, isOpen, () => toggle(kind, "all")),
    count > max && span("", ` There are ${count}. To see older ones, search or run `, el("code", "", command), "."),
  ];
}

function renderEvents() {
  const matches = historyFilter();
  const found = groupEvents((recentEvents || []).filter(e => matches(e.instance, e.node, e.text)));
  const listed = selected.events ? found.slice(0, maxListedEvents) : firstEvents(found);
  const empty = !recentEvents ? "Not loaded yet." : searchText() ? "No matching events." : "No events.";
  update($("events-period"), recentEvents && "since " + shortTime(eventsSince));
  update($("events"), found.length ? listed.map(eventItem) : el("li", "dim", empty));
  update($("more-events"), listFooter("events", found.length, collapsedEvents, maxListedEvents, "keepmesh events"));
}
