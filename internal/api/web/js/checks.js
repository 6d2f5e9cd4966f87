// Tracked checks, and virtual servers with their health checks.

// renderChecks has one row for the nodes on which a check passes, and one for each other node.
function renderChecks() {
  const headings = ["Check", "Nodes", "State", "Last output"], groups = new Map();
  for (const c of cluster.checks || []) {
    const key = JSON.stringify([c.kind, c.name, c.state == "up" ? c.cause : [c.node]]);
    groups.set(key, [...(groups.get(key) || []), c]);
  }
  const isProblem = c => c.state != "up" && !c.may_fail;
  const rows = [...groups].sort(([, a], [, b]) => isProblem(b[0]) - isProblem(a[0])).map(([key, group]) => {
    const c = group[0], since = group.map(x => x.since).filter(Boolean).sort((a, b) => Date.parse(b) - Date.parse(a))[0];
    const state = c.state == "up" ? span("good", "passing") : c.state == "down" ? span(c.may_fail ? "" : "bad", "failing") : span("warn", "no result yet");
    return row(key, headings, [
      [c.name, span("dim", " for " + shortList(unique(group.flatMap(x => x.instances))))],
      group.map(x => x.node).join(", "),
      [state, since && span("dim", " for " + age(since))],
      (c.output || c.cause) && [c.output && el("code", "", c.output), c.cause && span(c.output ? "dim" : "", " " + c.cause)],
    ]);
  });
  show($("checks"), rows.length > 0);
  update($("results"), table(headings, rows));
}

function realServerCells(r) {
  const state = r.drain ? span("warn", "draining") : r.alive ? span("good", "up") : span("bad", "down");
  return [
    r.address,
    [state, Date.parse(r.since) > 0 && span("dim", " for " + age(r.since))],
    r.effective_weight == r.weight ? String(r.weight) : `${r.effective_weight} of ${r.weight}`,
    r.connections && `${r.connections.active} active, ${r.connections.inactive} inactive`,
    lines([
      ...(r.holder_checks || r.checks || []).map(c => span(c.state == "down" ? "bad" : "", `${c.kind} ${c.state}`, c.reason && ": " + c.reason)),
      ...(r.disagree || []).map(x => span("warn", `Checks disagree: ${x.state} on ${x.node}`, x.reason && ` (${x.reason})`)),
    ]),
  ];
}

// virtualServerState is only green if the kernel really balances the service.
function virtualServerState(v) {
  if (v.kernel != "ok") return span("bad", "not balanced");
  return v.suspended ? span("dim", "not checked here") : span(v.state == "up" ? "good" : "bad", v.state);
}

// balancing is the reply of /v1/lvs, with each virtual server as its holder has it; null before the first.
let balancing = null;

const hasVirtualServers = () => !!(cluster.virtual_servers.length || cluster.directors);
const virtualServers = () => hasVirtualServers() && balancing?.virtual_servers || cluster.virtual_servers;

function renderVirtualServers() {
  const headings = ["Real server", "State", "Weight", "Connections", "Checks"];
  const servers = virtualServers();
  show($("balancing"), servers.length > 0);
  update($("services"), servers.map(v => {
    const notes = [
      v.holders ? "served by " + v.holders.join(", ") : "table of " + (v.node || cluster.node),
      `scheduler ${v.scheduler}`, `live weight ${v.live_weight}`, `quorum ${v.quorum}`,
      v.sorry_server?.in_use && `sorry server ${v.sorry_server.address} in use`, v.kernel != "ok" && v.kernel,
    ];
    return keyed(v.name, el("div", "",
      el("h3", "", v.name, " ", virtualServerState(v), " ", span("dim", notes.filter(Boolean).join(", "))),
      v.uncounted && el("p", "warn", "Connections may be missing: " + v.uncounted),
      table(headings, v.real_servers.map(r => row(r.address, headings, realServerCells(r)))),
    ));
  }));
}
