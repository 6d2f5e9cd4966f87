// The data of the page, and the questions that several sections ask about it.

// cluster is the latest reply of /v1/status, or null before the first.
let cluster = null;

// selected is what the user has opened.
const selected = {pool: "", instance: "", stretch: "", node: "", hearing: "", alarms: "", events: "", moves: ""};

function toggle(kind, name) {
  selected[kind] = selected[kind] == name ? "" : name;
  if (kind == "instance") selected.stretch = "";
  render();
}

// statusTime is when the status was taken, by the node's clock. All ages refer to it.
const statusTime = () => Date.parse(cluster.as_of);
const age = time => duration(statusTime() - Date.parse(time));

// untilText describes the end of a maintenance or a hold.
const untilText = time => `until ${shortTime(time)} (${duration(Date.parse(time) - statusTime())} left)`;

// allNodes returns the members and the nodes that gossip has forgotten, sorted by name.
function allNodes() {
  const absent = (cluster.absent || []).map(name => ({name, status: "absent"}));
  return [...cluster.members, ...absent].sort((a, b) => a.name.localeCompare(b.name, "en", {numeric: true}));
}
// isUp also counts a member that gossip suspects, if it has replied or is only late, as under load.
const isUp = m => m.status == "alive" || m.status == "suspect" && !m.last_seen;
const isReachable = name => name == cluster.node || cluster.members.some(m => m.name == name && m.status == "alive");

const holdersOf = i => i.held == "one" ? [i.owner || i.master_address] : i.owners || [];
const doubtOf = i => i.doubt || i.verified?.doubt;

// routersOf returns each node's state of an instance, in the order of succession.
function routersOf(i) {
  const all = [...i.peers];
  if (i.state) all.splice(i.place - 1, 0, {...i, node: cluster.node, verdict: i.fencing.verdict, verdict_text: i.fencing.text});
  return all;
}

const stateClasses = {MASTER: "good", FAULT: "bad", UNKNOWN: "warn"};
const stateLabel = state => span(stateClasses[state], state);

// Red, amber and green are reserved for health.
const nodeColors = ["#2563eb", "#9333ea", "#0e7490", "#312e81", "#86198f", "#075985", "#475569"];
function colorOf(node) {
  const n = allNodes().findIndex(m => m.name == node);
  return n < 0 ? nodeColors.at(-1) : nodeColors[n % nodeColors.length];
}
function swatch(node) {
  const e = el("i", "key");
  e.style.background = colorOf(node);
  return e;
}
