// The timeline of each instance's holders.

// timelines maps an instance's timelineKey to its stretches in time order: {node, from, to, reason}, with
// times in ms. An empty node means that nobody held it. In the gaps the holder is unknown.
let timelines = new Map();

const rangeMS = () => $("range").value * 3600e3;
// Until the user picks a range, the last hour is loaded and fitRange picks one.
let rangeIsPicked = false;
const loadedRangeMS = () => rangeIsPicked ? rangeMS() : 3600e3;
// timelineKey returns an instance's name. Further instances of that name also get their number in the list.
function timelineKey(list, x, field) {
  const number = list.filter(other => other[field] == x[field]).indexOf(x);
  return number ? `${x[field]}\n${number}` : x[field];
}
const instanceKey = i => timelineKey(cluster.instances, i, "name");
const stretchesOf = i => timelines.get(instanceKey(i)) || [];
const stretchKey = (i, x) => `${i.name} ${x.node} ${x.from}`;
const selectedStretch = i => stretchesOf(i).find(x => stretchKey(i, x) == selected.stretch);

function describeStretch(i, x) {
  return `${i.name}: ${x.node || "nobody"} from ${dateTime(new Date(x.from))} for ${duration(x.to - x.from)}` + (x.reason ? ": " + x.reason : "");
}

// fillGaps returns the stretches of current, and the parts of fallback that they do not cover.
function fillGaps(current, fallback) {
  const uncovered = current.reduce((parts, c) => parts.flatMap(x =>
    [{...x, to: Math.min(x.to, c.from)}, {...x, from: Math.max(x.from, c.to)}].filter(part => part.to > part.from)), fallback);
  const merged = [];
  for (const x of [...current, ...uncovered].sort((a, b) => a.from - b.from)) {
    const previous = merged.at(-1);
    if (previous?.node == x.node && previous.to >= x.from) previous.to = Math.max(previous.to, x.to);
    else merged.push({...x});
  }
  return merged;
}

// storeTimelines takes a reply of /v1/holders. That lacks the events of unreachable nodes, so their
// stretches are kept from earlier replies.
function storeTimelines(reply) {
  const i = cluster.instances.find(selectedStretch), anchor = i && selectedStretch(i);
  timelines = new Map(reply.map(course => {
    const key = timelineKey(reply, course, "instance");
    const current = course.stretches.map(x => ({node: x.node, from: Date.parse(x.from), to: Date.parse(x.to), reason: x.why}));
    const kept = (timelines.get(key) || []).filter(x => !current.length || x.node && !isReachable(x.node));
    // Without those events, a reply can mistake such a stretch for a time without a holder.
    const held = fillGaps(current.filter(x => x.node), kept);
    return [key, fillGaps(held, current.filter(x => !x.node))];
  }));
  // The start of a stretch can differ between replies, so select the one that overlaps.
  const same = anchor && stretchesOf(i).find(x => x.node == anchor.node && x.from < anchor.to && x.to > anchor.from);
  selected.stretch = same ? stretchKey(i, same) : "";
}

// extendTimelines extends each last stretch to the present while its holder is unchanged.
function extendTimelines() {
  for (const i of cluster.instances) {
    const last = stretchesOf(i).at(-1);
    const sameHolder = last?.node ? i.held == "one" && holdersOf(i)[0] == last.node && !i.doubt : i.held == "nobody";
    if (last && sameHolder && !(Date.parse(i.owner_since) > last.to)) last.to = Math.max(last.to, statusTime());
  }
}

// fitRange selects the shortest range that shows all that is known of the last hour.
function fitRange() {
  const starts = [...timelines.values()].flatMap(stretches => stretches[0]?.from ?? []);
  if (rangeIsPicked || !starts.length || document.activeElement == $("range")) return;
  const known = Math.min(statusTime() - Math.min(...starts), loadedRangeMS());
  $("range").value = [...$("range").options].find(o => o.value * 3600e3 >= known).value;
}

// timelineBar draws an instance's timeline. The bar is one Tab stop, and the arrow keys move along it.
function timelineBar(i) {
  const length = rangeMS(), start = statusTime() - length, minWidth = 1.5; // widths are in percent
  let limit = 100; // each stretch ends before the next begins, so that short ones stay visible
  const buttons = stretchesOf(i).filter(x => x.to >= start).reverse().map(x => {
    const key = stretchKey(i, x), position = time => Math.max(0, (time - start) / length * 100);
    const right = Math.max(Math.min(position(x.to), limit), minWidth), left = Math.min(position(x.from), right - minWidth);
    limit = Math.max(left, position(x.from) - 5); // a burst of them must not shift the rest far
    const b = button(x.node ? "" : "nobody", key, x.node || "nobody", () => {
      Object.assign(selected, {instance: i.name, stretch: key});
      render();
    });
    b.style.left = left + "%";
    b.style.width = right - left + "%";
    if (x.node) b.style.background = colorOf(x.node);
    b.classList.toggle("thin", right - left < 16);
    b.classList.toggle("selected", key == selected.stretch);
    b.title = b.ariaLabel = describeStretch(i, x);
    b.tabIndex = -1;
    return b;
  }).reverse();
  const tabStop = buttons.find(b => b.dataset.key == selected.stretch) || buttons.at(-1);
  if (tabStop) tabStop.tabIndex = 0;
  return el("div", "bar", buttons);
}

function moveAlongTimeline(event) {
  const direction = {ArrowLeft: "previousSibling", ArrowRight: "nextSibling"}[event.key];
  const next = direction && event.target.closest(".bar") && event.target[direction];
  if (!next) return;
  event.preventDefault();
  next.focus();
}
