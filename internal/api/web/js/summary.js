// The header, the alarms and the push in progress.

// outages describes the addresses and services that clients may not reach.
function outages() {
  const label = i => i.name + (i.vips.length ? ` (${i.vips[0].split("/")[0]})` : "");
  const instances = test => cluster.instances.filter(test).map(label);
  return [
    ["Nobody holds ", instances(i => i.held == "nobody")],
    ["Several nodes hold ", instances(i => i.held == "several")],
    ["Duplicate IP for ", instances(i => i.strangers?.length)],
    ["Holder unknown for ", instances(i => i.held == "unknown")],
    ["Clients may not reach ", instances(i => i.held == "one" && doubtOf(i))],
    ["Too few real servers for ", virtualServers().filter(v => v.state == "down" && !v.suspended).map(v => v.name)],
  ].filter(([, names]) => names.length).map(([text, names]) => text + shortList(names));
}

const isUnconfirmed = () => cluster.service.state == "no_spare" && cluster.service.reason == "takeover_unverified";
const isUnserved = () => cluster.service.state == "not_served" && cluster.service.reason != "no_address";

// quorumFault says what a cluster without quorum lacks, like the first line of `keepmesh status`.
function quorumFault() {
  const q = cluster.quorum;
  return q.alive - (q.unwritable || 0) > q.voters / 2 ? "leader" : "quorum";
}

// health returns the level and the label for the whole cluster. It alone decides what is green. It
// follows the verdict, with which the headline begins.
function health() {
  const hasAlarm = severity => cluster.alarms.some(a => a.severity == severity);
  if (cluster.service.in_minority) return [isUnserved() ? "critical" : "warning", "In a minority"];
  if (isUnserved()) return ["critical", "Outage"];
  if (isUnconfirmed() && !hasAlarm("critical")) return ["warning", "Not confirmed"];
  if (outages().length || hasAlarm("critical")) return ["critical", "Critical"];
  if (cluster.service.state == "no_spare") return ["warning", "No spare"];
  if (cluster.cluster && !cluster.quorum.have) return ["warning", "No " + quorumFault()];
  if (hasAlarm("warning") || allNodes().some(m => m.status != "alive")) return ["warning", "Warning"];
  return ["calm", "Healthy"];
}

// setText is like update, but also changes selected text.
function setText(e, text) {
  if (e.textContent != text) e.textContent = text;
}

// renderFreshness runs on a timer, because data becomes stale while nothing arrives.
function renderFreshness() {
  const state = freshness(), old = duration(Date.now() - connection.receivedAt);
  const [level, label] = state == "fresh" ? health() : {
    loading: ["unknown", "Loading"], locked: ["unknown", "Token required"], quiet: ["warning", "No reply"], stale: ["critical", "Stale data"],
  }[state];
  $("health").className = level;
  setText($("health"), label);
  setText($("age"), {
    fresh: "as of " + clockTime(new Date(connection.receivedAt)), loading: "no reply yet", locked: "this node requires a token",
    quiet: `no reply for ${old}`, stale: `no reply for ${old}, data is stale`,
  }[state]);
  const isOld = !!cluster && state != "fresh", cause = state == "locked" ? "This node requires a token" : "No reply from " + cluster?.node;
  setText($("old-data"), isOld ? `${cause}. The data on this page is old, from ${shortTime(connection.receivedAt)}.` : "");
  document.body.classList.toggle("quiet", state == "quiet");
  document.body.classList.toggle("stale", state == "stale" || state == "locked");
  document.body.classList.toggle("empty", !cluster);
  document.title = (level == "calm" ? "" : `(${label}) `) + (cluster ? cluster.cluster || cluster.node : "keepmesh");
}

// fencingSummary is the word about fencing in the first line of `keepmesh status`.
function fencingSummary() {
  const instances = cluster.instances || [];
  const anyFenced = instances.some(i => i.fencing.fenced), anyUnfenced = instances.some(i => i.fencing.advice);
  if (anyFenced) return anyUnfenced ? "Partly fenced. " : isUnserved() ? "" : "Fenced. ";
  return anyUnfenced ? "Not fenced. " : "";
}

// withCode renders the parts of a text that are in backquotes as code.
const withCode = text => text.split("`").map((part, n) => n % 2 ? el("code", "", part) : part);

// adviceItems has one item for each different advice, with the instances that are in that state.
function adviceItems(state, adviceOf) {
  return unique(cluster.instances.map(adviceOf)).filter(Boolean).map(text => {
    const names = cluster.instances.filter(i => adviceOf(i) == text).map(i => i.name);
    return keyed(text, el("li", "dim", `${shortList(names)} ${names.length == 1 ? "is" : "are"} ${state}. `, withCode(text), "."));
  });
}

function renderHeader() {
  const nodes = allNodes(), alive = nodes.filter(isUp).length, q = cluster.quorum;
  const isPlainPair = q.voters == 2 && !(cluster.instances || []).some(i => i.fencing.policy == "quorum");
  const isDegraded = cluster.service.state == "no_spare" || isUnserved();
  const awaitsVoter = q.voters < 3 && nodes.filter(m => m.status == "alive" && m.role != "observer").length > q.voters;
  const lastVote = awaitsVoter ? ", a node is still becoming a voter" :
    isPlainPair ? `, either ${nodes.length > 2 ? "voter" : "node"} can run alone` : ", cannot tolerate another failure";
  const tolerance = isDegraded ? "" : q.failure_tolerance > 0 ? `, survives the loss of ${q.failure_tolerance}` : lastVote;
  const quorum = q.have ? (q.leader ? ", quorum held" + tolerance : ", no leader") : isPlainPair && q.alive == 1 ? "" : [", ", span("bad", "no " + quorumFault())];
  update($("name"), cluster.cluster || cluster.node);
  update($("quorum"), [fencingSummary(), cluster.cluster ? [`${alive} of ${Math.max(nodes.length, q.expected || 0)} nodes`, quorum] : "no cluster"]);
  update($("node"), cluster.node);
  update($("pages"), [...otherPages].map(([name, url], n) => [n ? ", " : "; other nodes: ", link(name, url)]));
}

const severities = {critical: ["bad", "Critical: "], warning: ["warn", "Warning: "], note: ["dim", "Note: "]};

function alarmItem(a) {
  const worst = headlineAlarm(), isHeadline = worst && a.text.startsWith(worst.text);
  const rest = isHeadline ? a.text.slice(firstSentence(a).length + 2) : a.text;
  const text = withCode(rest);
  const remedy = a.try && [rest || a.at ? ". Try: " : "Try: ", el("code", "", a.try), a.try_on && " on " + a.try_on];
  const item = el("li", "", !isHeadline && span(...severities[a.severity]), text, a.at && ` (${age(a.at)} ago)`, remedy);
  return keyed([a.kind, a.cause, a.subject, a.instance].join(), item);
}

// alarmItems shortens a run of similar alarms, because one cause may affect every instance.
function alarmItems(alarms) {
  const similar = {}, key = a => a.kind + a.severity;
  for (const a of alarms) if (a.instance) (similar[key(a)] ||= []).push(a);
  return alarms.flatMap(a => {
    const group = a.instance ? similar[key(a)] : [], n = group.indexOf(a);
    if (group.length <= 4 || n < 3) return alarmItem(a);
    if (n > 3) return [];
    const rest = group.slice(3), isOpen = selected.alarms == key(a);
    const more = disclosure(key(a), `${rest.length} more alarms of this kind`, isOpen, () => toggle("alarms", key(a)));
    const item = el("li", "", span(...severities[a.severity]), more, ", for " + shortList(unique(rest.map(x => x.instance))));
    return [keyed("more " + key(a), item), ...isOpen ? rest.map(alarmItem) : []];
  });
}

const firstSentence = alarm => alarm.text.split(/[.;] /)[0];

// headlineAlarm returns the alarm that the headline states, if any. The alarms are sorted by severity.
function headlineAlarm() {
  return cluster.service.state != "no_spare" && !isUnserved() && !outages().length && cluster.alarms.find(a => a.severity != "note");
}

// alarmHeadline is the first sentence of an alarm. It counts the other instances with such an alarm.
function alarmHeadline(alarm) {
  const similar = cluster.alarms.filter(a => a.instance && a.kind == alarm.kind && a.severity == alarm.severity);
  const others = alarm.instance ? unique(similar.map(a => a.instance)).length - 1 : 0;
  return firstSentence(alarm).replaceAll("`", "") + (others ? ` (similar alarms for ${others} more)` : "");
}

// verdict is the first sentence of `keepmesh status`.
function verdict() {
  const v = cluster.service;
  if (v.reason == "no_address") return "No address is configured yet";
  if (v.in_minority) return v.text;
  if (isUnconfirmed()) return "Not confirmed: " + v.text;
  return {redundant: "Served and redundant", no_spare: "Served without a spare: " + v.text, not_served: "Not served: " + v.text}[v.state];
}

// headline states the verdict. A good one is followed by the most severe problem, if there is one.
function headline() {
  if (isUnserved() || isUnconfirmed() || cluster.service.in_minority) return verdict();
  if (cluster.service.state == "no_spare") return [verdict(), ...outages()].join(". ");
  const worst = headlineAlarm();
  const away = allNodes().filter(m => m.status != "alive").map(m => `${m.name} is ${nodeState(m)[1]}`);
  const problem = outages().join(". ") || worst && alarmHeadline(worst) ||
    cluster.cluster && !cluster.quorum.have && "The cluster has no " + quorumFault() || shortList(away);
  return problem ? verdict() + ". " + problem : verdict();
}

// operatorItems says what operators have done that still has an effect, and who did it.
function operatorItems() {
  const maintenance = cluster.maintenance.map(m => keyed("maintenance " + m.node,
    el("li", "", `${m.node} is in maintenance`, m.by && " by " + m.by, m.until && ", " + untilText(m.until), m.reason && ": " + m.reason)));
  // One command can move many instances.
  const holdKey = h => ["hold", h.node, h.by, h.until].join();
  const holds = unique(cluster.holds.map(holdKey)).map(key => {
    const group = cluster.holds.filter(h => holdKey(h) == key);
    return keyed("hold " + group[0].instance, el("li", "", `${shortList(group.map(h => h.instance))} ${group.length == 1 ? "is" : "are"} kept ${holdText(group[0])}`));
  });
  const isRecentRollback = lastPush?.outcome == "undone" && !cluster.push && statusTime() - Date.parse(lastPush.at) < 3600e3;
  return [...maintenance, ...holds, ...isRecentRollback ? [keyed("push", el("li", "", lastPushText()))] : []];
}

function renderAlarms() {
  const items = alarmItems(shownAlarms().filter(a => a.kind != "push" && a.text != cluster.service.text)); // those are shown elsewhere
  items.push(...operatorItems());
  update($("alarms"), [
    items.length ? items : el("li", "dim", "No alarms."),
    adviceItems("not fenced against split-brain", i => i.fencing.advice), adviceItems("spread over subnets", i => i.unrouted),
  ]);
  const level = health()[0];
  update($("h-alarms"), headline());
  $("h-alarms").className = {critical: "bad", warning: "warn"}[level] || "";
  $("summary").className = level;
}

function renderPush() {
  const p = cluster.push;
  show($("push"), !!p);
  if (!p) return;
  const stage = {trying: "is on trial", confirming: "awaits confirmation", undoing: "is being rolled back: " + p.why}[p.state] || p.state;
  update($("pushed"), `Version ${p.version} from ${p.from}, by ${p.who}, ${stage}. ${p.runs.length} of ${p.nodes.length} nodes run it`,
    p.runs.length ? ": " + p.runs.join(", ") : "", ".");
  $("progress").max = p.nodes.length;
  $("progress").value = p.runs.length;
}
