// The timeline of each instance's holders.

// timelines maps an instance's timelineKey to its stretches in time order: {key, node, from, to, reason,
// isClipped}, with times in ms. An empty node means that nobody held it. In the gaps the holder is unknown.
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
const selectedStretch = i => stretchesOf(i).find(x => x.key == selected.stretch);

function describeStretch(i, x) {
  // The stretch may have begun before the loaded range, or have lasted into a gap.
  const next = stretchesOf(i).find(other => other.from > x.from), isPartial = x.isClipped || (next?.from ?? statusTime()) - x.to > 1000;
  const length = (isPartial ? "at least " : "") + duration(x.to - x.from);
  return `${i.name}: ${x.node || "nobody"} from ${dateTime(new Date(x.from))} for ${length}` + (x.reason ? ": " + x.reason : "");
}

// stretchCount is how many keys stretches have been given.
let stretchCount = 0;

// storeTimelines takes a reply of /v1/holders that begins at since.
function storeTimelines(reply, since) {
  timelines = new Map(reply.map(course => {
    const instance = timelineKey(reply, course, "instance"), previous = [...timelines.get(instance) || []];
    return [instance, course.stretches.map(x => {
      const from = Date.parse(x.from), to = Date.parse(x.to);
      // The times can differ between replies. A stretch inherits the key of the one that it overlaps, and so keeps the focus.
      const n = previous.findIndex(old => old.node == x.node && old.from < to && old.to > from);
      const key = n < 0 ? "stretch " + ++stretchCount : previous.splice(n, 1)[0].key;
      return {key, node: x.node, from, to, reason: x.why, isClipped: from <= since};
    })];
  }));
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
    const key = x.key, position = time => Math.max(0, (time - start) / length * 100);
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
