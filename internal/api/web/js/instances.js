// The table of addresses, and the detail view of an instance.

// urgency ranks an instance; 0 is the most urgent.
function urgency(i) {
  if (i.held != "one") return 0;
  if (doubtOf(i) || i.strangers?.length || cluster.alarms.some(a => a.instance == i.name && a.severity != "note")) return 1;
  return statusTime() - Date.parse(i.owner_since) < 900e3 ? 2 : 3;
}

function holderLabel(i) {
  if (i.held != "one") return span("bad lead", holdersOf(i).join(" and ") || i.held);
  const name = holdersOf(i)[0], v = i.verified;
  if (i.strangers?.length) return [span("lead", name), span("bad", " and another machine")];
  if (doubtOf(i)) return [span("lead", name), span("bad", " in doubt")];
  return [span("good lead", name), v && span("dim", v.by ? " verified by " + v.by : v.at ? " not verified now" : " not verified yet")];
}

function sinceAndReason(i) {
  if (i.held != "nobody") return [i.owner_since && age(i.owner_since), i.owner_reason].filter(Boolean).join(": ");
  const last = stretchesOf(i).at(-1), faults = unique(routersOf(i).filter(r => r.state == "FAULT").map(r => r.reason));
  return [last && !last.node && duration(statusTime() - last.from), faults.join("; ")].filter(Boolean).join(": ");
}

// termLabel names a tracker or an override, like Term.Label in Go.
const termLabel = t => t.Tracker.includes(":") ? t.Tracker.slice(t.Tracker.indexOf(":") + 1) : (t.Cause || t.Tracker).split(": ")[0];
const verdictNames = {mute: "not heard", deaf: "isolated", wedged: "stalled"};

function backups(i) {
  const describe = r => {
    if (r.state == "UNKNOWN") return r.late ? "slow to reply" : "unreachable";
    if (r.state != "BACKUP") return r.state.toLowerCase();
    const notes = [verdictNames[r.verdict] || r.verdict, ...(r.terms || []).filter(t => t.Amount < 0).map(termLabel)].filter(Boolean);
    return r.effective_priority + (notes.length ? ": " + notes.join(", ") : "");
  };
  const others = routersOf(i).filter(r => r.state != "MASTER");
  return others.length ? others.map((r, n) => [
    n > 0 && " ", span(r.state == "FAULT" ? "backup warn" : "backup", `${r.node} (${describe(r)})`, n < others.length - 1 && ","),
  ]) : "none";
}

function failoverForecast(i) {
  const f = i.failover;
  if (!f) return "";
  if (f.blocked || !f.successor) return span("warn", "No node takes over", f.blocked && ": " + f.blocked);
  return [`${f.successor} takes over`, f.within_ms ? " within " + duration(f.within_ms) : "", i.replaced?.text && el("div", "dim", i.replaced.text)];
}

// termText describes a term of a priority. The amount of an override is only large enough to win or to lose.
function termText(t) {
  if (t.Tracker == "operator") return `${t.Amount > 0 ? "raised" : "lowered"}: ${termLabel(t)}`;
  return `${t.Amount > 0 ? "+" : ""}${t.Amount} ${termLabel(t)}`;
}

function priorityBreakdown(r) {
  const terms = (r.terms || []).filter(t => t.Amount), sum = terms.reduce((sum, t) => sum + t.Amount, r.priority);
  const isLimited = (sum < 1 || sum > 254) && sum != r.effective_priority && !terms.some(t => t.Tracker == "operator");
  const parts = ["base " + r.priority, ...terms.map(termText), isLimited && "limited to " + r.effective_priority].filter(Boolean);
  return [String(r.effective_priority), terms.length > 0 && span("dim", ` (${parts.join(", ")})`)];
}

const holdText = h => `on ${h.node}${h.by ? " by " + h.by : ""}, ${untilText(h.until)}`;

function instanceDetail(i) {
  const stretch = selectedStretch(i), headings = ["Node", "State", "Priority", "For", "Reason"];
  const group = cluster.groups.find(g => (g.instances || g.members || []).includes(i.name));
  return [
    stretch && el("p", "stretch", describeStretch(i, stretch)),
    facts([
      ["Addresses", lines(addressesOf(i))],
      ["Virtual router", `VRID ${i.vrid} on ${i.interface}` + (i.advert_ms ? `, advert every ${i.advert_ms / 1000} s` : "")],
      ["Fencing policy", i.fencing.policy + (i.fencing.fenced ? " (fenced)" : i.fencing.advice ? " (not fenced)" : "")],
      ["If the holder fails", failoverForecast(i)],
      ["Sync group", group?.name],
      ["Pool", i.pool?.name],
      ["Cloud", i.cloud && [i.cloud.provider, i.cloud.trouble && span("bad", ": " + i.cloud.trouble)]],
      ["Manual failover", cluster.holds.filter(h => h.instance == i.name).map(h => el("div", "", `${age(h.since)} ago, kept ${holdText(h)}`))],
      ["In doubt", doubtOf(i) && span("bad", doubtOf(i))],
      ["Duplicate IP", lines((i.strangers || []).map(x => span("bad", `${x.mac} answers for ${x.address}`)))],
      ["Foreign routers", lines(i.routers.map(r => `${r.address}, priority ${r.priority}`))],
      ["Rejected adverts", lines((i.refused || []).map(r => `${r.cause}: ${r.count}`))],
    ]),
    table(headings, routersOf(i).map(r => {
      const known = r.state != "UNKNOWN", notes = unique([r.reason, r.verdict_text, r.no_lease, r.unfit, r.cannot_balance, r.patience]);
      return row(r.node, headings, [r.node, stateLabel(r.state), known && priorityBreakdown(r), known && r.since && age(r.since), lines(notes)]);
    })),
  ];
}

function poolLine(p) {
  const name = disclosure("pool " + p.name, "Pool " + p.name, selected.pool == p.name, () => toggle("pool", p.name));
  const loads = p.nodes.map(n => `${n.node} ${n.held}` + (n.trouble ? ` (${n.trouble})` : "")).join(", ");
  return keyed(p.name, el("li", p.uneven ? "warn" : "", name, ": ", loads, span("dim", " (instances held)"), p.uneven && ". " + p.uneven));
}

// addressLabel shows the address that was searched for, or else the first that clients use, and counts the others.
function addressLabel(i, query) {
  const all = addressesOf(i), first = all.find(a => !a.startsWith("fe80:")) || all[0] || "-";
  const [host, length] = (query && foundAddress(i, query) || first).split("/");
  return [span("lead", host), span("dim", length && "/" + length), all.length > 1 && span("dim", ` +${all.length - 1}`)];
}

// ranked sorts instances by urgency. While the user works in the table, its rows keep their places.
function ranked(instances) {
  const places = new Map(isInUse($("held")) ? [...$("held").rows].map((tr, n) => [tr.dataset.key, n]) : []);
  const place = i => places.get(instanceKey(i)) ?? places.size;
  return instances.map(i => [place(i), urgency(i), i]).sort((a, b) => a[0] - b[0] || a[1] - b[1]).map(x => x[2]);
}

function instanceRows(i, query) {
  const headings = ["Address", "Instance", "Holder", "Since", "Timeline", "Backups"], open = selected.instance == i.name, key = instanceKey(i);
  const name = disclosure("instance " + i.name, i.name, open, () => toggle("instance", i.name));
  const tr = row(key, headings, [addressLabel(i, query), name, holderLabel(i), sinceAndReason(i), timelineBar(i), backups(i)]);
  if (urgency(i) == 0) tr.className = "urgent";
  for (const td of tr.cells) if (!td.querySelector("button")) td.title = td.textContent;
  return [tr, open && detailRow(key, headings.length, instanceDetail(i))];
}

function renderInstances() {
  const query = searchText();
  const words = i => [i.name, i.interface, i.held, ...holdersOf(i), ...routersOf(i).map(r => r.node)];
  const isFolded = i => i.pool?.summarised && selected.pool != i.pool.name && selected.instance != i.name;
  const found = cluster.instances.filter(i => query ? containsText(query, words(i)) || foundAddress(i, query) : !isFolded(i));
  update($("shown"), query && `${found.length} of ${cluster.instances.length}`);
  const nodes = allNodes();
  update($("legend"), nodes.length <= nodeColors.length && nodes.map(m => span("", swatch(m.name), m.name)));
  update($("pools"), (cluster.pools || []).map(poolLine));
  show($("instances"), found.length > 0);
  $("keys").hidden = !found.length;
  $("instances").classList.toggle("many", found.length > 12);
  update($("held"), ranked(found).map(i => instanceRows(i, query)));
}
