// Requests to the node that serves the page, and the switch to another node if it fails.

// In ms: the polling interval, and the age of the data at which the page warns and marks it as stale.
const pollInterval = 3000, quietAfter = 4000, staleAfter = 8000;

const connection = {
  receivedAt: 0,   // when the latest status arrived, by the browser's clock
  pendingSince: 0, // when the oldest unanswered request for the status was sent; 0 if there is none
  clockOffset: 0,  // how far the node's clock is ahead, in ms
  locked: false,   // the node requires a token, or rejects ours
  requests: 0,     // how many requests were sent
  answered: 0,     // the number of the newest request that has a reply
  token: sessionStorage.getItem("token") || "",
};

// otherPages maps the other nodes to their pages. It keeps them for when this node fails.
let otherPages = new Map();

// storeOtherPages also remembers the pages across visits, because a node that is cut off cannot ask the
// others for theirs. It uses UUIDs, since a tunnel can serve another cluster at the same URL.
function storeOtherPages() {
  const known = JSON.parse(localStorage.getItem("pages")) || {}, pageOf = m => m.release ? m.page : known[m.uuid];
  const others = cluster.members.filter(m => m.name != cluster.node && pageOf(m));
  otherPages = new Map(others.map(m => [m.name, pageOf(m)]));
  localStorage.setItem("pages", JSON.stringify(Object.fromEntries(others.map(m => [m.uuid, pageOf(m)]))));
}

// freshness returns loading, locked, fresh, quiet or stale.
function freshness() {
  const {locked, receivedAt, pendingSince} = connection, old = Date.now() - receivedAt;
  if (locked) return "locked";
  if (!receivedAt) return "loading";
  // A hidden tab polls less often, so its data is only stale if a request is overdue as well.
  if (document.hidden && !(pendingSince && Date.now() - pendingSince > 1000)) return "fresh";
  return old > staleAfter ? "stale" : old > quietAfter && pendingSince ? "quiet" : "fresh";
}

// authorization sends a token as UTF-8. fetch would reject other characters, and never ask the node.
const authorization = token => token ? {Authorization: "Bearer " + String.fromCharCode(...new TextEncoder().encode(token))} : {};

// request returns the headers and the body of a successful reply, and null after any failure.
async function request(path, timeout = 10000) {
  const token = connection.token;
  const number = ++connection.requests;
  try {
    // The ETag of /v1/config names only the active version, so a cached reply would lack a rollback.
    const r = await fetch(path, {cache: "no-store", signal: AbortSignal.timeout(timeout), headers: authorization(token)});
    // Meanwhile, the user may have entered another token, or a later request may have a reply.
    const isCurrent = token == connection.token && number > connection.answered;
    if (isCurrent) {
      connection.answered = number;
      connection.locked = r.status == 401;
      $("login").hidden = !connection.locked;
      update($("refused"), connection.locked && token && "Invalid token.");
    }
    return r.ok ? {headers: r.headers, text: await r.text()} : null;
  } catch {
    return null; // callers retry, and the header shows the age of the data
  }
}

// A Feed is data that is reloaded when its key changes, after a failure, and at an interval.
class Feed {
  // load resolves to whether it succeeded. It is told if the key has changed.
  constructor(interval, key, load) {
    Object.assign(this, {interval, key, load, loadedKey: null, loadedAt: 0, busy: false});
  }

  async refresh() {
    const key = this.key(), startedAt = Date.now();
    if (this.busy || key == this.loadedKey && startedAt - this.loadedAt < this.interval) return;
    this.busy = true;
    try {
      if (!await this.load(key != this.loadedKey)) return;
      Object.assign(this, {loadedKey: key, loadedAt: startedAt});
      render();
    } finally {
      this.busy = false;
    }
  }
}

const membersKey = () => cluster.members.map(m => [m.name, m.status, m.config_version]).join();
// owner_since jitters with the clock offset, so a takeover between two polls shows only as a recent one.
const heldRecently = i => statusTime() - Date.parse(i.owner_since) < 3 * pollInterval;
const holdersKey = () => cluster.instances.map(i => [i.name, i.held, holdersOf(i), heldRecently(i), routersOf(i).map(r => r.state)]).join();

const timelineFeed = new Feed(300e3, () => loadedRangeMS() + membersKey() + holdersKey(), async () => {
  const since = statusTime() - loadedRangeMS(), reply = await request("/v1/holders?from=" + new Date(since).toISOString());
  if (reply) storeTimelines(parseReply(reply.text), since);
  return !!reply;
});

const movesFeed = new Feed(300e3, () => movesPeriodMS() + membersKey() + holdersKey(), async () => {
  const since = statusTime() - movesPeriodMS(), reply = await request("/v1/moves?from=" + new Date(since).toISOString());
  if (reply) storeMoves(parseReply(reply.text), since);
  return !!reply;
});

// After a change of the members the whole hour is read again, because a node may have returned.
const eventFeed = new Feed(2 * pollInterval - 500, membersKey, async membersChanged => {
  const seconds = membersChanged ? 3600 : Math.min(3600, Math.ceil((Date.now() - eventFeed.loadedAt) / 1000) + 60);
  const reply = await request(`/v1/cluster/events?age=${seconds}s`);
  if (reply) storeEvents(reply.text.split("\n").filter(Boolean).map(parseReply), statusTime() - seconds * 1000);
  return !!reply;
});

const comparisonFeed = new Feed(30e3, () => membersKey() + cluster.config.hash, async () => {
  if (!cluster.cluster) return true;
  const reply = await request("/v1/config/differences");
  if (reply) comparison = parseReply(reply.text);
  return !!reply;
});

// A push that is rolled back between two polls shows only in the events.
const pushKey = () => [cluster.config.hash, cluster.push?.version, cluster.push?.state, recentEvents?.find(e => e.reason?.startsWith("push_"))?.at].join();

const pushFeed = new Feed(300e3, () => membersKey() + pushKey(), async () => {
  if (!cluster.cluster) return true;
  const reply = await request("/v1/config");
  if (reply) lastPush = parseReply(reply.text).history?.at(-1);
  return !!reply;
});

const balancingFeed = new Feed(pollInterval - 500, holdersKey, async () => {
  if (!hasVirtualServers()) return false;
  const reply = await request("/v1/lvs");
  if (reply) balancing = parseReply(reply.text);
  return !!reply;
});

async function loadStatus() {
  connection.pendingSince ||= Date.now();
  const reply = await request("/v1/status", staleAfter);
  if (connection.locked) connection.pendingSince = 0;
  if (!reply) return;
  cluster = parseReply(reply.text);
  storeOtherPages();
  extendTimelines();
  render(); // if it throws, the page counts as stale
  connection.clockOffset = Date.parse(reply.headers.get("Keepmesh-Clock")) - Date.now() || 0;
  connection.receivedAt = Date.now();
  connection.pendingSince = 0;
  renderFreshness();
  for (const feed of [timelineFeed, movesFeed, eventFeed, comparisonFeed, pushFeed, balancingFeed]) feed.refresh();
}

async function poll() {
  try {
    await loadStatus();
  } finally {
    // All open pages poll at the same moments of the node's clock, so that they share one query of the cluster.
    const pause = document.hidden ? 3 * pollInterval : connection.pendingSince ? 1000 : pollInterval;
    setTimeout(poll, pause - (Date.now() + connection.clockOffset) % pause);
  }
}

// switchNodeIfSilent opens the page of the first other node that replies, if this node does not.
async function switchNodeIfSilent() {
  const silent = () => connection.pendingSince && Date.now() - connection.pendingSince > pollInterval + 1000;
  if (!silent()) return;
  const probe = url => fetch(url + "healthz", {mode: "no-cors", signal: AbortSignal.timeout(2000)}).then(() => url);
  const url = await Promise.any([...otherPages.values()].map(probe)).catch(() => ""); // the browser itself may be offline
  if (url && silent()) location.replace(url + "#from=" + encodeURIComponent(cluster.node));
}
