"use strict";
const $ = id => document.getElementById(id);
const colours = ["#2563eb", "#0f766e", "#9333ea", "#b4430b", "#be185d", "#4d7c0f", "#475569"];
const poll = 3000, silence = 3000, givenUp = 8000;

let last = null;      // the status, as it came at the instant got
let got = 0;
let asked = 0;        // since when an answer is awaited; 0: none is
let ahead = 0;        // of the node's clock
let state = "";       // of who holds what, by the status's ETag
let courses = [];     // who held what
let open = "";        // the instance whose details are shown
let cause = "";       // of the piece of its course that was chosen
let chosen = "";
let explained = {};   // by instance, for this state
let pages = {};       // those of the other nodes, which their own node may no longer tell
let differing = "";   // what the nodes have otherwise, as it came
let cell = "";        // the pair of nodes whose paths are shown
let locked = false;
let token = sessionStorage.getItem("token") || "";

function el(tag, text, cls) {
  const e = document.createElement(tag);
  if (text != null) e.textContent = text;
  if (cls) e.className = cls;
  return e;
}
function line(...parts) {
  const e = el("span");
  e.append(...parts.filter(p => p != null && p !== ""));
  return e;
}
function several(list) {
  const e = el("span");
  list.forEach(x => e.append(x instanceof Node ? x : el("div", x)));
  return e;
}
// folded shows as many lines as are read at a glance, and the others on request.
function folded(list) {
  if (list.length < 4) return several(list);
  const e = el("details");
  e.append(el("summary", list.length + " differences"), several(list));
  return e;
}
function span(ms) {
  const s = Math.max(0, ms / 1000);
  if (s < 60) return s.toFixed(s < 10 ? 1 : 0) + " s";
  if (s < 3600) return Math.floor(s / 60) + " min";
  if (s < 86400) return Math.floor(s / 3600) + " h " + Math.floor(s / 60 % 60) + " min";
  return Math.floor(s / 86400) + " d " + Math.floor(s / 3600 % 24) + " h";
}
function colour(node) {
  const n = last.members.map(m => m.name).sort().indexOf(node);
  return colours[(n < 0 ? 6 : n) % colours.length];
}
function row(heads, cells) {
  const tr = el("tr");
  cells.forEach((c, n) => {
    const td = el("td");
    td.dataset.head = heads[n];
    td.append(c instanceof Node ? c : el("span", c));
    tr.append(td);
  });
  return tr;
}

// redraw fills an element anew, and leaves the keyboard where it was.
function redraw(body, rows) {
  const focus = body.contains(document.activeElement) && document.activeElement.dataset.key;
  body.replaceChildren(...rows);
  if (focus) for (const e of body.querySelectorAll("[data-key]")) if (e.dataset.key == focus) e.focus({preventScroll: true});
}

function show() {
  const s = last, now = Date.parse(s.as_of), alive = s.members.filter(m => m.status == "alive").length;
  $("name").textContent = s.cluster || s.node;
  $("node").textContent = s.node;
  $("quorum").textContent = !s.cluster ? "no mesh" : alive + " of " + s.members.length + " nodes, " + (s.quorum.have ? "quorum, survives the loss of " + s.quorum.failure_tolerance : "no quorum");
  $("quorum").className = !s.cluster ? "dim" : !s.quorum.have ? "bad" : alive < s.members.length ? "warn" : "good";
  for (const m of s.members) if (m.page && m.name != s.node) pages[m.name] = m.page;
  $("pages").replaceChildren(...Object.entries(pages).flatMap(([name, page], n) => [n ? ", " : "; other nodes: ", link(name, page)]));
  $("nodes").replaceChildren(...(s.members.length > colours.length ? [] : s.members.map(m => m.name).sort().map(name => {
    const key = el("i", null, "key");
    key.style.background = colour(name);
    return line(key, name + " ");
  })));
  alarms(s);
  push(s.push);
  held(now);
  hears(s);
  balance(s.virtual_servers);
}
function link(name, page) {
  const a = el("a", name);
  a.href = page;
  return a;
}

// verdict answers the first question at night: do clients reach the addresses? Empty: they do.
function verdict(s) {
  const about = (text, has) => {
    const all = s.instances.filter(has).map(i => i.name + (i.vips.length ? " (" + i.vips[0].replace(/\/.*/, "") + ")" : ""));
    return all.length ? text + all.slice(0, 3).join(", ") + (all.length > 3 ? " and " + (all.length - 3) + " more" : "") : "";
  };
  return [
    about("Nobody holds ", i => i.held == "nobody"),
    about("Two nodes hold ", i => i.held == "several"),
    about("Another machine answers for ", i => (i.strangers || []).length),
    about("It is not known who holds ", i => i.held == "unknown"),
    about("Clients may not reach ", i => i.held == "one" && (i.doubt || i.verified && i.verified.doubt)),
  ].filter(x => x).join(". ");
}

function alarms(s) {
  const words = {critical: "Critical: ", warning: "Warning: ", note: "Note: "}, looks = {critical: "bad", warning: "warn", note: "dim"};
  // One cause may concern every instance on every node: the first three of a kind tell it.
  const like = {};
  const list = s.alarms.filter(a => a.kind != "push").flatMap(a => { // that has a place of its own
    const li = el("li"), all = a.instance ? like[a.kind + a.severity] ||= [] : [];
    if (all.push(a) > 4) {
      all.more.replaceChildren(el("span", words[a.severity], looks[a.severity]), (all.length - 3) + " more like these, about " + [...new Set(all.slice(3).map(x => x.instance))].join(", "));
      return [];
    }
    all.more = li;
    li.append(el("span", words[a.severity], looks[a.severity]), ...a.text.split("`").map((part, n) => n % 2 ? el("code", part) : part), a.at ? " (" + span(Date.parse(s.as_of) - Date.parse(a.at)) + " ago)" : "");
    if (a.try) li.append(". Try: ", el("code", a.try));
    return li;
  });
  s.maintenance.forEach(m => list.push(el("li", m.node + " is in maintenance" + (m.reason ? ": " + m.reason : ""))));
  $("alarms").replaceChildren(...(list.length ? list : [el("li", "Nothing needs a look.", "good")]));
  $("h-alarms").className = verdict(s) ? "bad" : "";
  $("h-alarms").textContent = verdict(s) || (s.instances.length ? "Each address has one holder" : "No address is configured yet");
  $("look").className = ["critical", "warning"].find(x => s.alarms.some(a => a.severity == x)) || "calm";
}

function push(p) {
  $("push").hidden = !p;
  if (!p) return;
  const doing = {trying: "is being tried", confirming: "waits for somebody to confirm it", undoing: "is being undone: " + p.why}[p.state] || p.state;
  $("pushed").textContent = "Version " + p.version + " from " + p.from + ", by " + p.who + ", " + doing + ". " + p.runs.length + " of " + p.nodes.length + " nodes run it" + (p.runs.length ? ": " + p.runs.join(", ") : "") + ".";
  $("progress").max = p.nodes.length;
  $("progress").value = p.runs.length;
}

// trouble is how much an instance needs somebody: 0 for the worst.
function trouble(i, now) {
  if (i.held != "one") return 0;
  if (i.doubt || (i.strangers || []).length || i.verified && i.verified.doubt || last.alarms.some(a => a.instance == i.name && a.severity != "note")) return 1;
  return i.owner_since && now - Date.parse(i.owner_since) < 900e3 ? 2 : 3;
}
function holder(i) {
  if (i.held != "one") return el("span", i.held == "several" ? (i.owners || []).join(" and ") : i.held, "bad");
  if ((i.strangers || []).length) return line(el("span", i.owner || i.master_address), " ", el("span", "and another machine", "bad"));
  const v = i.verified;
  return line(el("span", i.owner || i.master_address, "good"), " ", i.doubt || v && v.doubt ? el("span", "doubted", "bad") : v ? el("span", v.by ? "verified by " + v.by : v.at ? "not verified now" : "not verified yet", "dim") : "");
}
const said = {mute: "not heard", deaf: "isolated", wedged: "stalled"}; // verdicts as people read them
// lowered is what takes something from a priority: a script, or what an operator wants.
function lowered(terms) {
  return (terms || []).filter(t => t.Amount < 0).map(t => t.Tracker.includes(":") ? t.Tracker.split(":")[1] : t.Cause.split(":")[0]);
}
function successors(i) {
  const all = [...i.peers];
  if (i.state) all.splice(i.place - 1, 0, {node: last.node, state: i.state, effective_priority: i.effective_priority, verdict: i.fencing.verdict, terms: i.terms});
  const about = p => p.state == "BACKUP" ? [p.effective_priority, [said[p.verdict] || p.verdict, ...lowered(p.terms)].filter(x => x).join(", ")].filter(x => x).join(": ") : p.state.toLowerCase();
  return all.filter(p => p.state != "MASTER").map(p => p.node + " (" + about(p) + ")").join(", ") || "nobody";
}

function held(now) {
  const heads = ["Address", "Instance", "Holder", "Since", "Course", "Next"], wanted = $("find").value.trim().toLowerCase();
  const has = i => !wanted || [i.name, i.interface, i.owner, i.held, i.master_address, ...i.vips, ...(i.excluded_vips || []), ...i.peers.map(p => p.node)].join(" ").toLowerCase().includes(wanted);
  const found = last.instances.filter(has).map(i => [trouble(i, now), i]).sort((a, b) => a[0] - b[0]).map(x => x[1]);
  $("shown").textContent = wanted ? found.length + " of " + last.instances.length : "";
  $("instances").classList.toggle("many", found.length > 12);
  redraw($("held"), found.flatMap(i => {
    const end = i.held == "nobody" && stretches(i).at(-1), since = i.owner_since || end && !end.node && end.from;
    const faults = i.held == "nobody" ? [...new Set([i, ...i.peers].filter(p => p.state == "FAULT").map(p => p.reason))].join("; ") : "";
    const why = [since && span(now - Date.parse(since)), i.owner_reason || faults].filter(x => x).join(": ") || "-";
    const more = el("button", i.name, "more");
    more.dataset.key = "more " + i.name;
    more.setAttribute("aria-expanded", open == i.name);
    more.onclick = () => { open = open == i.name ? "" : i.name; cause = chosen = ""; held(now); explain(); };
    const tr = row(heads, [(i.vips[0] || "-") + (i.vips.length > 1 ? " +" + (i.vips.length - 1) : ""), more, holder(i), why, course(i, now), successors(i)]);
    tr.querySelectorAll("td").forEach(td => { if (!td.querySelector("button")) td.title = td.textContent; });
    return open == i.name ? [tr, detail(i)] : [tr];
  }));
}
function detail(i) {
  const tr = el("tr", null, "detail"), td = el("td");
  td.colSpan = 6;
  if (cause) { const p = el("p", cause); p.id = "cause"; td.append(p); }
  td.append(el("pre", explained[i.name] || "asking for the explanation"));
  tr.append(td);
  return tr;
}
async function explain() {
  const name = open;
  if (!name || explained[name]) return;
  try {
    explained[name] = JSON.parse(await ask("/v1/explain?what=" + encodeURIComponent(name))).text;
  } catch (e) {
    explained[name] = "There is no explanation now.";
    setTimeout(() => delete explained[name], poll);
  }
  if (open == name) held(Date.parse(last.as_of));
}

function stretches(i) { return (courses.find(c => c.instance == i.name) || {stretches: []}).stretches; }

// course is who held an instance, as a bar. It is one stop of the Tab key; arrows go along it.
function course(i, now) {
  const length = $("range").value * 3600e3, from = now - length, bar = el("div", null, "bar");
  const pieces = stretches(i).map(x => ({node: x.node, from: Date.parse(x.from), to: Date.parse(x.to), why: x.why}));
  // What was so when the courses were asked for goes on as long as the holder is the same.
  const end = pieces[pieces.length - 1];
  if (end && now > end.to && (end.node ? i.held == "one" && (i.owner || i.master_address) == end.node : i.held == "nobody")) end.to = now;
  for (const p of pieces) {
    if (p.to < from) continue;
    const a = Math.max(p.from, from), wide = Math.max((p.to - a) / length * 100, .8), b = el("button", p.node || "nobody", p.node ? "" : "nobody");
    const text = i.name + ": " + (p.node || "nobody") + " from " + new Date(p.from).toLocaleString() + " for " + span(p.to - p.from) + (p.why ? ": " + p.why : "");
    b.style.width = wide + "%";
    b.style.left = Math.min((a - from) / length * 100, 100 - wide) + "%";
    if (wide < 8) b.classList.add("thin");
    if (p.node) b.style.background = colour(p.node);
    b.title = text;
    b.setAttribute("aria-label", text);
    b.dataset.key = "piece " + i.name + " " + p.node + (p.from > from ? p.from : "");
    b.tabIndex = -1;
    if (b.dataset.key == chosen) b.classList.add("chosen");
    b.onclick = () => { open = i.name; cause = text; chosen = b.dataset.key; b.focus(); held(now); explain(); };
    bar.append(b);
  }
  const stop = bar.querySelector(".chosen") || bar.lastChild;
  if (stop) stop.tabIndex = 0;
  bar.onkeydown = e => {
    const to = {ArrowLeft: "previousSibling", ArrowRight: "nextSibling"}[e.key], next = to && document.activeElement[to];
    if (next) { e.preventDefault(); next.focus(); }
  };
  return bar;
}

function hears(s) {
  const all = s.hears || [], nodes = [...new Set(all.map(h => h.node))], from = [...new Set([...s.members.map(m => m.name), ...all.map(h => h.from)])];
  const head = el("tr");
  head.append(el("th", "hears"), ...from.map(f => el("th", f)));
  $("speakers").replaceChildren(head);
  const path = h => h.path + (h.heard_ms == null ? " never" : " " + span(h.heard_ms) + " ago") + (h.late ? ", late" : "");
  redraw($("hears"), nodes.map(n => {
    const tr = el("tr");
    tr.append(el("th", n), ...from.map(f => {
      const pair = all.filter(h => h.node == n && h.from == f), td = el("td");
      if (n == f || !pair.length) { td.append(el("span", n == f ? "" : "-", "dim")); return td; }
      const late = pair.filter(h => h.late).length, best = Math.min(...pair.map(h => h.heard_ms == null ? Infinity : h.heard_ms));
      const b = el("button", late ? "late" : best < 2000 ? "now" : best < Infinity ? span(best) : "never", late ? "warn" : best < 2000 ? "good" : "dim");
      b.dataset.key = n + " " + f;
      b.setAttribute("aria-label", n + " hears " + f + ": " + b.textContent);
      b.onclick = () => { cell = b.dataset.key; hears(last); };
      if (cell == b.dataset.key) $("hearing").textContent = n + " heard " + f + " by " + pair.map(path).join("; ") + ".";
      td.append(b);
      return td;
    }));
    return tr;
  }));
}

function balance(services) {
  const heads = ["Server", "State", "Weight", "Connections", "Checks"];
  $("balance").hidden = !services.length;
  $("services").replaceChildren(...services.flatMap(v => {
    const title = el("h3", v.name + " "), table = el("table"), head = el("thead"), tr = el("tr"), body = el("tbody");
    title.append(el("span", v.suspended ? "not checked here" : v.state, v.suspended ? "dim" : v.state == "up" ? "good" : "bad"), el("span", " weight " + v.live_weight + ", quorum " + v.quorum + (v.sorry_server && v.sorry_server.in_use ? ", the sorry server " + v.sorry_server.address + " serves" : "") + (v.kernel != "ok" ? ", " + v.kernel : ""), "dim"));
    heads.forEach(h => tr.append(el("th", h)));
    head.append(tr);
    table.append(head, body);
    body.append(...v.real_servers.map(r => row(heads, [
      r.address, el("span", r.drain ? "draining" : r.alive ? "up" : "down", r.drain ? "warn" : r.alive ? "good" : "bad"), r.effective_weight == r.weight ? String(r.weight) : r.effective_weight + " of " + r.weight,
      r.connections ? r.connections.active + " active, " + r.connections.inactive + " ending" : "-",
      several((r.checks || []).map(c => el("div", c.kind + " " + c.state + (c.state == "down" && c.reason ? ": " + c.reason : ""), c.state == "down" ? "bad" : "dim"))),
    ])));
    return [title, table];
  }));
}

async function differences() {
  if (!last || !last.cluster) return;
  try {
    const text = await ask("/v1/config/differences"), d = JSON.parse(text), heads = ["Node", "Otherwise"];
    if (text + last.config.version == differing) return; // somebody may be reading it
    differing = text + last.config.version;
    $("config").hidden = false;
    $("version").textContent = (last.config.version ? "Version " + last.config.version + " is in force." : "Each node runs its own file.") + (d.others.length ? " Compared with " + d.node + ":" : " No other node answers.");
    $("differs").parentNode.hidden = !d.others.length;
    $("differs").replaceChildren(...d.others.map(o => row(heads, [o.node, o.changes.length ? folded(o.changes.map(c => {
      const what = el("div", (c.path ? c.path + ": " : "") + (c.keyword || "") + " ");
      if (c.op == "~") what.append(c.old + " here, ", el("strong", c.new), " there");
      else what.append(el("strong", (c.op == "+" ? c.new : c.old) || ""), c.op == "+" ? " only there" : " only here");
      return what;
    })) : el("span", "the same", "good")])));
  } catch (e) { /* a node that is off does not tell */ }
}

async function ask(path) {
  const stop = new AbortController(), timer = setTimeout(() => stop.abort(), 4000);
  try {
    const r = await fetch(path, {signal: stop.signal, headers: token ? {Authorization: "Bearer " + token} : {}});
    if (r.status == 401 && !locked && token) $("refused").textContent = "The node does not know this token.";
    locked = r.status == 401;
    $("door").hidden = !locked;
    if (!r.ok) throw new Error(r.status);
    if (path == "/v1/status") {
      ahead = Date.parse(r.headers.get("Keepmesh-Clock")) - Date.now() || 0;
      // The courses are read again only when somebody else holds something, or nobody does.
      const now = (r.headers.get("ETag") || "").replace(/-\d+"$/, "");
      if (now != state) { explained = {}; explain(); if (state) setTimeout(past, 300); }
      state = now;
    }
    return await r.text();
  } finally { clearTimeout(timer); }
}
async function past() {
  const from = new Date(Date.now() - $("range").value * 3600e3).toISOString();
  try {
    courses = JSON.parse(await ask("/v1/holders?from=" + from));
    if (last) held(Date.parse(last.as_of));
  } catch (e) { /* the age says it */ }
}
async function read() {
  asked = asked || Date.now();
  try {
    last = JSON.parse(await ask("/v1/status"));
    got = Date.now();
    asked = 0;
    show();
  } catch (e) { if (locked) asked = 0; }
}
async function refresh() {
  await read();
  // All pages ask at the same moments of the node's clock: it looks once for all of them.
  const pause = document.hidden ? 3 * poll : asked ? 1000 : poll;
  setTimeout(refresh, pause - (Date.now() + ahead) % pause);
}

// elsewhere goes on with the page of the first other node that answers.
async function elsewhere() {
  const look = async page => { await fetch(page + "healthz", {mode: "no-cors", signal: AbortSignal.timeout(2000)}); return page; };
  try {
    const page = await Promise.any(Object.values(pages).map(look));
    if (asked) location.replace(page + "#from=" + encodeURIComponent(last.node));
  } catch (e) { /* nobody answers: the connection of this browser may be gone */ }
}
function ages() {
  const old = got ? Date.now() - got : Infinity, waiting = asked && Date.now() - asked > 300;
  const stale = got && waiting && old > givenUp, quiet = got && waiting && old > silence;
  if (quiet && !document.body.classList.contains("quiet")) $("said").textContent = last.node + " does not answer";
  document.body.classList.toggle("quiet", !!quiet && !stale);
  document.body.classList.toggle("stale", !!stale || locked && !!got);
  $("age").textContent = locked ? "this node wants a token" : !got ? "no answer yet" : quiet ? "no answer for " + span(old) + (stale ? ": this is old" : "") : "as of " + new Date(got).toLocaleTimeString();
  const critical = last && last.alarms.some(a => a.severity == "critical");
  document.title = (quiet ? "(no answer) " : critical ? "(!) " : "") + (last ? last.cluster || last.node : "keepmesh");
}

$("range").onchange = past;
$("find").oninput = () => last && held(Date.parse(last.as_of));
document.onkeydown = e => {
  if (e.key == "/" && !/^(INPUT|SELECT)$/.test(document.activeElement.tagName)) { e.preventDefault(); $("find").focus(); }
};
$("door").onsubmit = async e => {
  e.preventDefault();
  token = $("token").value.trim();
  sessionStorage.setItem("token", token);
  locked = false;
  $("refused").textContent = "";
  await read();
  if (!locked) past().then(differences);
};
if (location.hash.startsWith("#from=")) {
  $("moved").textContent = decodeURIComponent(location.hash.slice(6)) + " does not answer; this page goes on with another node. ";
  history.replaceState(null, "", "/");
}
refresh().then(past).then(differences);
setInterval(past, 300000);
setInterval(differences, 60000);
setInterval(ages, 250);
setInterval(() => { if (got && asked && Date.now() - got > givenUp - 2000) elsewhere(); }, 2000);
