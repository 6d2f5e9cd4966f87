// The table of nodes with their detail views, and the table of who hears whom.

// knownReleases remembers each node's version of keepmesh, which it cannot report while it is down.
const knownReleases = new Map();

const memberStates = {alive: ["good", "up"], left: ["warn", "stopped"]};

// nodeState returns the class and the label of a node's state. Only a node without a fault is green.
function nodeState(m) {
  const routers = cluster.instances.flatMap(i => routersOf(i).filter(r => r.node == m.name));
  const faults = routers.filter(r => r.state == "FAULT").length;
  if (m.status == "alive" && faults) return ["warn", faults == routers.length ? "in FAULT" : `in FAULT for ${faults} of ${routers.length} instances`];
  if (isUp(m) && (m.status == "suspect" || routers.some(r => r.late))) return ["warn", "slow to reply"];
  // A silent node may only be cut off, and still hold addresses.
  const isDown = cluster.alarms.some(a => a.node == m.name && ["daemon_down", "daemon_stopped"].includes(a.cause));
  return memberStates[m.status] || ["bad", isDown ? "down" : "unreachable"];
}

function nodeRole(m) {
  const held = cluster.instances.filter(i => holdersOf(i).includes(m.name)).map(i => i.name);
  const states = cluster.instances.flatMap(i => routersOf(i).filter(r => r.node == m.name).map(r => r.state));
  const role = m.role == "witness" ? "witness" : held.length ? "holds " + (held.length > 2 ? held.length + " instances" : held.join(" and ")) :
    states.includes("BACKUP") ? "backup" : "";
  return [role, cluster.quorum.leader == m.name && "cluster leader"].filter(Boolean).join("; ");
}

function maintenanceLabel(name) {
  const m = cluster.maintenance.find(x => x.node == name);
  if (!m) return span("dim", "no");
  return [span("warn", "for " + age(m.since)), m.by && ", by " + m.by, m.until && ", " + untilText(m.until), m.reason && ": " + m.reason];
}

// configurationLabel says what a node runs. Only a node's reply has its release and the version of its configuration.
function configurationLabel(m) {
  if (m.status != "alive" || m.role == "witness") return "";
  return m.config_version ? "version " + m.config_version : m.release ? "its own file" : "";
}

function nodeDetail(m) {
  const headings = ["Instance", "State", "Priority", "Reason"];
  const voter = cluster.voters?.find(v => v.node == m.name), stall = cluster.standstills.find(s => s.node == m.name);
  const rows = cluster.instances.flatMap(i => routersOf(i).filter(r => r.node == m.name).map(r =>
    row(i.name, headings, [i.name, stateLabel(r.state), r.state != "UNKNOWN" && priorityBreakdown(r), r.reason])));
  return [
    facts([
      ["Cluster address", m.addr],
      ["Version", knownReleases.get(m.name)],
      ["Peer link", lines(m.wire || [])],
      ["Status page", m.page && link(m.page, m.page)],
      ["Configuration", configurationLabel(m)],
      ["Votes on leases", voter && (voter.voting ? "yes" : "no")],
      ["Longest stall", stall?.ms ? `${stall.ms} ms, ${age(stall.at)} ago` : ""],
      ["Last seen", m.last_seen && dateTime(new Date(m.last_seen))],
    ]),
    rows.length > 0 && table(headings, rows),
  ];
}

function renderNodes() {
  for (const m of cluster.members) if (m.release) knownReleases.set(m.name, m.release);
  const versionsDiffer = unique(allNodes().map(m => knownReleases.get(m.name)).filter(Boolean)).length > 1;
  const headings = ["Node", "State", "Role", "Maintenance", "Last seen", ...(versionsDiffer ? ["Version"] : [])];
  $("nodes").hidden = !cluster.members.length;
  update($("members"), table(headings, allNodes().map(m => {
    const open = selected.node == m.name, name = disclosure("node " + m.name, m.name, open, () => toggle("node", m.name));
    const seen = m.last_seen ? age(m.last_seen) + " ago" : isUp(m) ? "now" : "unknown";
    const state = span(...nodeState(m));
    const tr = row(m.name, headings, [name, state, nodeRole(m), maintenanceLabel(m.name), seen, knownReleases.get(m.name)].slice(0, headings.length));
    // A phone shows each node in one line, without the cells that have their usual value.
    tr.cells[3].className = cluster.maintenance.some(x => x.node == m.name) ? "labelled" : "usual";
    tr.cells[4].className = isUp(m) ? "usual" : "labelled";
    return [tr, open && detailRow(m.name, headings.length, nodeDetail(m))];
  })));
}

// renderHearing has a column for each node that sends adverts. Backups send none, so they have none.
function renderHearing() {
  const paths = cluster.hears.filter(h => h.current || h.late);
  const expected = new Map(); // for each sender, the nodes that should hear it
  for (const h of paths) expected.set(h.from, (expected.get(h.from) || new Set()).add(h.node));
  for (const i of cluster.instances) {
    const listeners = routersOf(i).filter(r => r.state == "BACKUP").map(r => r.node);
    for (const holder of holdersOf(i)) expected.set(holder, new Set([...(expected.get(holder) || []), ...listeners]));
  }
  const senders = [...expected.keys()].sort(), listeners = unique([...expected.values()].flatMap(set => [...set])).sort();
  let note = "Only holders send adverts. Click a cell for its paths.";
  let hasGap = false;
  const cell = (node, from) => {
    if (node == from || !expected.get(from).has(node)) return el("td");
    const pair = paths.filter(h => h.node == node && h.from == from), key = `${node} hears ${from}`;
    const [className, label] = !pair.length ? ["warn", "no"] : pair.some(h => h.late) ? ["warn", "late"] : ["good", "yes"];
    hasGap ||= label != "yes";
    if (selected.hearing == key) note = `${key}: ` + (pair.map(h => `${h.path.replace(/^mesh,/, "peer link,")}, ${duration(h.heard_ms)} ago${h.late ? " (late)" : ""}`).join("; ") || "no recent advert") + ".";
    const b = button(className, key, label, () => toggle("hearing", key));
    b.ariaLabel = `${key}: ${label}`;
    return el("td", "", b);
  };
  update($("hears"), listeners.length > 0 && [
    el("thead", "", el("tr", "", el("td"), senders.map(from => el("th", "", from)))),
    el("tbody", "", listeners.map(node => keyed(node, el("tr", "", el("th", "", node + " hears"), senders.map(from => keyed(from, cell(node, from))))))),
  ]);
  update($("hearing"), note);
  show($("hearing-section"), hasGap); // on a good day it would only say yes
}
