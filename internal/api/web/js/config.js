// The result of the last push, and the comparison of the nodes' configurations.

// comparison is the latest reply of /v1/config/differences, or null.
let comparison = null;

// lastPush is the latest entry in the history of /v1/config, if there is one.
let lastPush = null;

function lastPushText() {
  const p = lastPush, outcome = {kept: "succeeded", pending: "is in progress", undone: span("warn", "was rolled back")}[p.outcome] || p.outcome;
  return [
    `The last push, version ${p.version} by ${p.who} from ${p.from} at ${shortTime(p.at)}`, p.comment && ` (${p.comment})`, ", ",
    outcome, p.outcome == "undone" && p.why ? [": ", withCode(p.why)] : ".",
  ];
}

function changeText(c) {
  const place = (c.path ? c.path + ": " : "") + (c.keyword || "") + " ";
  if (c.op != "~") return [place, el("strong", "", c.op == "+" ? c.new : c.old), c.op == "+" ? " only there" : " only here"];
  if (c.old == c.new) return [place, c.old, " ", el("strong", "", "differs in a hidden part")];
  return [place, c.old, " here, ", el("strong", "", c.new), " there"];
}

function changesTable(nodes) {
  const headings = ["Node", "Compared with " + comparison.node];
  return table(headings, nodes.map(o => {
    const changes = lines(o.changes.map(changeText));
    return row(o.node, headings, [o.node, changes.length < 4 ? changes : el("details", "", el("summary", "", changes.length + " settings"), changes)]);
  }));
}

function renderConfig() {
  $("config").hidden = !comparison && !lastPush;
  update($("last-push"), lastPush && lastPushText());
  if (!comparison) return;
  const version = cluster.config.version, others = comparison.others.filter(o => isReachable(o.node));
  // Nodes that run the same pushed version can only differ where that version says so.
  const sameVersion = o => version > 0 && cluster.members.some(m => m.name == o.node && m.config_version == version);
  const changed = others.filter(o => o.changes.length), intended = changed.filter(sameVersion), differing = changed.filter(o => !sameVersion(o));
  const own = version ? `${cluster.node} runs version ${version}.` : `${cluster.node} runs its own file.`;
  update($("version"), !others.length ? own + " No other node is reachable." :
    others.every(sameVersion) ? `All reachable nodes run version ${version}.` : own + (differing.length ? "" : " The other nodes have the same settings."));
  update($("differences"), differing.length > 0 && changesTable(differing));
  update($("intended"), intended.length > 0 && el("details", "", el("summary", "dim", "Per-node settings (@ lines)"), changesTable(intended)));
}
