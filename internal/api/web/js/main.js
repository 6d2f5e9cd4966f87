// Startup and input.

function render() {
  if (!cluster) return;
  renderHeader();
  renderAlarms();
  renderPush();
  fitRange();
  renderInstances();
  renderMoves();
  renderNodes();
  renderChecks();
  renderVirtualServers();
  renderEvents();
  renderHearing();
  renderConfig();
}

$("range").onchange = () => {
  rangeIsPicked = true;
  render();
  timelineFeed.refresh();
  movesFeed.refresh();
};
$("find").oninput = render;
$("held").onkeydown = moveAlongTimeline;
document.onkeydown = event => {
  if (event.key != "/" || event.target.matches("input, select")) return;
  event.preventDefault();
  $("find").focus();
};
document.onvisibilitychange = () => document.hidden || loadStatus();
$("login").onsubmit = event => {
  event.preventDefault();
  connection.token = $("token").value.trim();
  sessionStorage.setItem("token", connection.token);
  update($("refused"));
  loadStatus();
};

if (location.hash.startsWith("#from=")) {
  update($("moved"), new URLSearchParams(location.hash.slice(1)).get("from") + " is unreachable, so this page switched to another node. ");
  history.replaceState(null, "", "/");
}
// The style sheet scrolls the focus out from under the header, whose height depends on how it wraps.
const header = document.querySelector("header");
new ResizeObserver(() => document.documentElement.style.setProperty("--header-height", header.offsetHeight + "px")).observe(header);
update($("zone"), Intl.DateTimeFormat().resolvedOptions().timeZone);
poll();
setInterval(renderFreshness, 250);
setInterval(switchNodeIfSilent, 2000);
