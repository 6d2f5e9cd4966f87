// Merges the alarms that differ only in the node, and puts each cause before its consequences, like
// text_alarms.go in package status.

function topicAndNode(a) {
  const subject = a.subject || "", at = subject.lastIndexOf("@");
  if (subject == a.node) return ["", a.node];
  return at < 0 ? [subject, ""] : [subject.slice(0, at), subject.slice(at + 1)];
}

// mergeKey is equal for alarms that differ only in the node. An alarm about no single node is its own key.
function mergeKey(a) {
  const [topic, node] = topicAndNode(a);
  if (!node || !a.cause) return a;
  return JSON.stringify([a.cause, a.severity, topic, topic && `${a.text}\n${a.try || ""}`.replaceAll(node, "")]);
}

const listed = names => names.length > 1 ? names.slice(0, -1).join(", ") + " and " + names.at(-1) : names.join("");

function mergeAlarms(group) {
  group.sort((a, b) => a.subject < b.subject ? -1 : 1);
  const lead = group.reduce((longest, a) => a.text.length > longest.text.length ? a : longest);
  const others = group.filter(a => a.subject != lead.subject).map(a => topicAndNode(a)[1]);
  if (!others.length) return lead;
  const text = `${lead.text.replace(/\.$/, "")}. ${listed(others)} ${others.length == 1 ? "has" : "have"} the same problem`;
  return {...lead, text, try_on: listed(unique(group.map(a => a.try_on)).filter(Boolean))};
}

function causesFirst(alarms) {
  const causes = new Map(alarms.filter(a => a.node && a.incident == `${a.reason}/${a.node}`).reverse().map(a => [a.incident, a]));
  return unique(alarms.flatMap(a => [causes.get(a.incident) || a, a]));
}

// shownAlarms returns the alarms as people get them.
function shownAlarms() {
  const groups = new Map();
  for (const a of causesFirst(cluster.alarms)) groups.set(mergeKey(a), [...groups.get(mergeKey(a)) || [], a]);
  return [...groups.values()].map(mergeAlarms);
}
