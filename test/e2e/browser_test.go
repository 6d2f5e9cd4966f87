package e2e

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// browser is a Chromium inside a host. It is driven by the DevTools protocol over a pipe, in JSON
// messages that each end with a zero byte.
type browser struct {
	f       *fleet
	proc    *lab.Proc
	in      *os.File
	out     *bufio.Reader
	last    int
	session string
}

func needChromium(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("chromium"); err != nil {
		if os.Getenv(lab.RequireVariable) == "all" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
}

// browse opens a page in a host. Nothing but that host's network can be reached.
func (f *fleet) browse(h *lab.Host, url string) *browser {
	f.t.Helper()
	theirIn, in, err := os.Pipe()
	if err != nil {
		f.t.Fatal(err)
	}
	out, theirOut, err := os.Pipe()
	if err != nil {
		f.t.Fatal(err)
	}
	b := &browser{f: f, in: in, out: bufio.NewReader(out)}
	b.proc, err = h.Start(lab.Cmd{
		Argv:  []string{"sh", "-c", "exec chromium --headless=new --no-sandbox --hide-scrollbars --disable-gpu --user-data-dir=/run/browser --remote-debugging-pipe about:blank 3<&0 4>&1 1>&2 0</dev/null"},
		Stdin: theirIn, Stdout: theirOut,
	})
	f.started(h, b.proc, err)
	theirIn.Close()
	theirOut.Close()
	f.t.Cleanup(func() { in.Close(); out.Close() })
	var targets struct {
		TargetInfos []struct{ TargetID, Type string }
	}
	b.call(&targets, "Target.getTargets", nil)
	for _, x := range targets.TargetInfos {
		if x.Type == "page" {
			var to struct{ SessionID string }
			b.call(&to, "Target.attachToTarget", map[string]any{"targetId": x.TargetID, "flatten": true})
			b.session = to.SessionID
		}
	}
	if b.session == "" {
		f.t.Fatalf("the browser has no page: %+v", targets)
	}
	b.call(nil, "Page.navigate", map[string]any{"url": url})
	return b
}

// call invokes a DevTools method and decodes the result into answer, unless that is nil.
func (b *browser) call(answer any, method string, params map[string]any) {
	b.f.t.Helper()
	b.last++
	q := map[string]any{"id": b.last, "method": method, "params": params}
	if b.session != "" {
		q["sessionId"] = b.session
	}
	text, err := json.Marshal(q)
	if err == nil {
		_, err = b.in.Write(append(text, 0))
	}
	for err == nil {
		var got struct {
			ID     int
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		if text, err = b.out.ReadBytes(0); err != nil {
			break
		}
		if err = json.Unmarshal(text[:len(text)-1], &got); err != nil || got.ID != b.last {
			continue // an event
		}
		if got.Error != nil && method == "Runtime.evaluate" && interruptedByNavigation(got.Error.Message) {
			return // the answer stays empty, and callers that wait for a result try again
		}
		if got.Error != nil {
			b.f.t.Fatalf("%s: %s", method, got.Error.Message)
		}
		if answer != nil {
			err = json.Unmarshal(got.Result, answer)
		}
		if err == nil {
			return
		}
	}
	b.f.t.Fatalf("%s: %v\n%s", method, err, b.proc.Output())
}

func interruptedByNavigation(message string) bool {
	return strings.Contains(message, "navigated") || strings.Contains(message, "context")
}

// eval evaluates an expression in the page and returns its value as text.
func (b *browser) eval(expression string) string {
	b.f.t.Helper()
	var got struct {
		Result           struct{ Value any }
		ExceptionDetails any
	}
	b.call(&got, "Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true})
	if got.ExceptionDetails != nil {
		b.f.t.Fatalf("%s: %v", expression, got.ExceptionDetails)
	}
	return fmt.Sprint(got.Result.Value)
}

// shows waits until an element of the page contains the text.
func (b *browser) shows(selector, text string) {
	b.f.t.Helper()
	quoted, got := fmt.Sprintf("%q", selector), ""
	b.f.eventually(selector+" to show "+text, func() bool {
		got = b.eval("[...document.querySelectorAll(" + quoted + ")].map(e => e.textContent).join('\\n')")
		return strings.Contains(got, text)
	}, func() string { return got })
}

// satisfies waits until an expression is true in the page.
func (b *browser) satisfies(expression string) {
	b.f.t.Helper()
	b.f.eventually(expression, func() bool { return b.eval(expression) == "true" }, func() string { return b.eval("document.body.innerText") })
}

// search sets the text of the page's search field.
func (b *browser) search(text string) {
	b.f.t.Helper()
	b.eval(fmt.Sprintf("$('find').value = %q; $('find').oninput(); 0", text))
}

// aim returns the center of an element as JSON, or "none". It sets window.hit if the next click
// reaches that element, and swallows the click otherwise.
const aim = `(selector => {
	const e = document.querySelector(selector);
	if (!e) return "none";
	window.hit = false;
	window.removeEventListener("click", window.guard, true);
	window.guard = event => { if (!(window.hit = !!event.target.closest(selector))) event.stopPropagation(); };
	window.addEventListener("click", window.guard, {capture: true, once: true});
	e.scrollIntoView({block: "center"});
	const r = e.getBoundingClientRect();
	return JSON.stringify([r.x + r.width / 2, r.y + r.height / 2]);
})(%q)`

// click clicks an element with the mouse. It tries again if a refresh has moved the element.
func (b *browser) click(selector string) {
	b.f.t.Helper()
	var position string
	b.f.eventually("a click on "+selector, func() bool {
		var at [2]float64
		if position = b.eval(fmt.Sprintf(aim, selector)); json.Unmarshal([]byte(position), &at) != nil {
			return false
		}
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			b.call(nil, "Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at[0], "y": at[1], "button": "left", "clickCount": 1})
		}
		return b.eval("window.hit") == "true"
	}, func() string { return position })
}

// press presses a key.
func (b *browser) press(key string, code int) {
	b.f.t.Helper()
	down := map[string]any{"type": "keyDown", "key": key, "code": key, "windowsVirtualKeyCode": code}
	if key == "Enter" {
		down["text"] = "\r"
	}
	b.call(nil, "Input.dispatchKeyEvent", down)
	b.call(nil, "Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": key, "code": key, "windowsVirtualKeyCode": code})
}

// resize sets the size of the window. A narrow one is a phone.
func (b *browser) resize(width, height int) {
	b.f.t.Helper()
	b.call(nil, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 640})
}

// picture saves a screenshot, which `go test -artifacts` keeps.
func (b *browser) picture(name string, width, height int, scheme string) {
	b.f.t.Helper()
	b.resize(width, height)
	b.call(nil, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}})
	var got struct{ Data string }
	b.call(&got, "Page.captureScreenshot", map[string]any{"format": "png", "captureBeyondViewport": true})
	png, err := base64.StdEncoding.DecodeString(got.Data)
	if err == nil {
		err = os.WriteFile(filepath.Join(b.f.t.ArtifactDir(), name+".png"), png, 0o600)
	}
	if err != nil {
		b.f.t.Error(err)
	}
	if wide := b.eval("document.documentElement.scrollWidth - document.documentElement.clientWidth"); wide != "0" {
		b.f.t.Errorf("%s: the page is %s pixels too wide", name, wide)
	}
}

// crowd stops the polling and shows a cluster of 10 nodes with 50 instances, one of which nobody
// holds, and a virtual server. Its lists of moves and events are full, whatever the lab has recorded.
const crowd = `(() => {
	request = () => new Promise(() => {});
	freshness = () => "fresh";
	const s = structuredClone(cluster), one = s.instances[0], names = [...Array(10).keys()].map(n => "lb" + n);
	s.node = names[0];
	s.members = names.map(name => ({name, status: "alive"}));
	s.instances = [...Array(50).keys()].map(n => ({...one, name: "VI_" + n, vips: ["10.9." + n + ".100/24"], held: n == 38 ? "nobody" : "one", owner: n == 38 ? "" : names[n % 10],
		owner_since: new Date(Date.parse(s.as_of) - 1e9).toISOString(), peers: names.slice(1).map(node => ({node, state: "BACKUP", effective_priority: 100}))}));
	Object.assign(s.instances[38], {owner_since: undefined, owner_reason: "", place: 1, state: "FAULT", reason: "eth1 is down"});
	s.alarms = [{severity: "critical", text: "nobody holds VI_38", try: "keepmesh explain VI_38"}];
	s.hears = names.flatMap(node => names.filter(x => x != node).flatMap(from => s.instances.map(i => ({node, from, path: "VRRP, " + i.name, heard_ms: 300, current: true}))));
	s.pools = [{name: "dns", nodes: [{node: "lb0", held: 5}, {node: "lb1", held: 4}]}];
	s.virtual_servers = [{name: "10.9.0.100:80", state: "up", scheduler: "rr", live_weight: 1, quorum: 1, kernel: "ok", real_servers: [
		{address: "10.9.0.2:80", alive: false, weight: 1, effective_weight: 0, since: s.as_of, checks: [{kind: "HTTP_GET", state: "down", reason: "status 503"}]}]}];
	const past = s.instances.map((i, n) => ({instance: i.name, at: s.as_of, ms: Date.parse(s.as_of) - n * 1e4, node: names[n % 10], seq: n}));
	const draw = render;
	render = () => { // also overrides a reply that was already on its way
		cluster = s;
		recentMoves = past.map(x => ({...x, from: "lb10", to: x.node, cause: "script:chk_web is down: exit 1", vacant_max_ms: 3500}));
		recentEvents = past.map(x => ({...x, to: "MASTER", text: "BACKUP -> MASTER: no answer from the holder"}));
		timelines = new Map([["VI_38", [{key: "vacant", node: "", from: statusTime() - 3e5, to: statusTime()}]]]);
		draw();
	};
	render();
	return "";
})()`

// delayReply sends a request and holds back its reply until the test calls deliverReply().
const delayReply = `(async () => {
	const realFetch = fetch, reply = await fetch("/v1/status");
	let deliver;
	fetch = () => new Promise(resolve => deliver = resolve);
	const handled = request("/v1/status");
	fetch = realFetch;
	window.deliverReply = () => {
		deliver(reply);
		return handled;
	};
})()`

// pageChecks has a check that only lowers the priority and one that causes FAULT. Each fails while
// a file of its name exists, and prints that file.
const pageChecks = `vrrp_script chk_cache {
    script "/etc/keepmesh/check /run/cache"
    interval 1
    timeout 20
    weight -10
}
vrrp_script chk_web {
    script "/etc/keepmesh/check /run/web"
    interval 1
    timeout 20
}
`

// An operator uses the page through several incidents: with the mouse, by keyboard, on a phone and
// in the dark theme.
func TestPageIsUsedDuringAFault(t *testing.T) {
	t.Parallel()
	needChromium(t)
	f := newFleet(t, fleetOptions{
		conf: func(_ int, text string) string {
			return pageChecks + strings.Replace(text, "    virtual_ipaddress", "    track_script {\n        chk_cache\n        chk_web\n    }\n    virtual_ipaddress", 1)
		},
		mesh: func(_ int, text string) string {
			return strings.Replace(text, "mesh {", "mesh {\n    http_listen 127.0.0.1:9100", 1)
		},
	})
	for _, m := range f.nodes {
		f.write(m.Host, "/etc/keepmesh/check", 0o700, "#!/bin/sh\n[ ! -e $1 ] || { cat $1; exit 1; }\n")
	}
	f.startAll()
	first, third := f.node(1), f.node(3)
	b := f.browse(third.Host, "http://127.0.0.1:9100/")
	b.shows("#held .good", "n1")
	b.shows("#health.calm", "Healthy")
	b.shows("#summary.calm", "Served and redundant")
	b.shows("#members", "holds VI_1")
	b.shows("#results", "chk_web for VI_1n1, n2, n3passing")
	b.shows("#hears", "n1n2 hearsyesn3 hearsyes")
	b.satisfies("$('hearing-section').hidden && !$('members').textContent.includes('Version')")
	b.shows("#differences", "priority 150 here, 200 there")

	// The @ lines of one pushed version are not differences.
	f.pushed(first, strings.Replace(first.conf, "    priority 250", "@n1 priority 250\n@n2 priority 200\n@n3 priority 150", 1), "--now")
	b.shows("#version", "All reachable nodes run version")
	b.shows("#intended", "priority 150 here, 200 there")
	b.satisfies("$('differences').textContent == ''")
	b.picture("healthy", 1200, 900, "light")

	// A check fails on the holder, and the anonymous page shows only its exit status.
	f.write(first.Host, "/run/cache", 0o600, "<b>cache is cold</b>\n")
	b.shows("#results", "exit 1")
	b.satisfies("!document.body.textContent.includes('cache is cold')")
	b.shows("#h-alarms.bad", "Not served: check chk_cache fails on n1")
	b.click("#held .more")
	b.shows("#held .detail", "240 (base 250, -10 chk_cache)")
	b.picture("check", 1200, 900, "light")
	b.picture("check-phone", 390, 1500, "light")
	b.click("#held .more")

	// No node holds the address, although all are up and have a quorum.
	for _, m := range f.nodes {
		f.write(m.Host, "/run/web", 0o600, "connection refused\n")
	}
	b.shows("#h-alarms", "Not served: nobody holds VI_1")
	b.shows("#health.critical", "Outage")
	b.shows("#members .warn", "in FAULT")
	b.shows("#alarms", "n2 and n3 have the same problem")
	b.picture("outage-phone", 390, 1500, "light")
	b.satisfies("!document.querySelector('#members .good')")
	b.satisfies("!document.querySelector('header .good, .calm')")
	for _, m := range f.nodes {
		f.run(m.Host, "rm", "-f", "/run/web", "/run/cache")
	}
	f.holds(fleetVIP, "n1")
	f.joined()
	b.shows("#held .good", "n1")
	b.shows(".bar button:last-child", "n1")
	b.satisfies("(window.firstHeld = timelines.get('VI_1').find(x => x.node == 'n1')) != null")

	since := len(f.history(f.node(2)))
	f.powerOff(first)
	b.shows("#held .good", "n2")
	b.shows("#alarms", "Check whether n1 is cut off from the network, powered off")
	b.shows("#h-alarms.warn", "Served without a spare: n1 is")
	b.satisfies(`/^as of \d\d:\d\d:\d\d$/.test($('age').textContent)`)
	// The page must show the cause that n2 has recorded, with n1's name for its address.
	rule := f.tookOver(f.node(2), since, fleetName, leaseRule, queryRule, timerRule)
	cause := strings.Replace(rule, "10.7.0.1", "n1", 1)
	b.shows("#events", "BACKUP -> MASTER: "+cause)
	b.satisfies("[...$('events').querySelectorAll('time')].map(x => Date.parse(x.title)).every((at, n, all) => !n || at <= all[n - 1])")
	b.satisfies("$('range').value < 1") // the cluster is minutes old
	b.search(cause)
	b.shows("#events", "BACKUP -> MASTER: "+cause)
	b.search("")
	b.shows("#members tr:first-child td:last-child", " ago")
	b.shows("#hears", "n2n3 hearsyes")
	b.click("#members .more")
	b.shows("#members .detail", "10.7.0.1:")

	b.shows(".bar button:last-child", "n2")
	// Only n1 has recorded its time as the holder before the outage.
	b.satisfies("timelines.get('VI_1').some(x => x.node == 'n1' && x.from < firstHeld.to && x.to > firstHeld.from)")
	b.click(".bar button:last-child")
	b.shows(".stretch", cause)
	f.eventually("the keyboard to select an earlier stretch", func() bool { // a refresh may take the focus
		b.eval("document.querySelector('.bar button:last-child').focus()")
		b.press("ArrowLeft", 37)
		b.press("Enter", 13)
		return b.eval("!!document.querySelector('.bar .selected:not(:last-child)')") == "true"
	}, func() string { return b.eval("$('held').innerText") })
	b.click(".bar button:last-child")
	b.shows("#held .detail", "n2MASTER200")
	b.click("h2") // the selection outlasts the focus
	b.shows(".bar .selected", "n2")

	b.picture("wide", 1200, 1100, "light")
	b.picture("dark", 1200, 1100, "dark")
	b.picture("phone", 390, 1500, "light")
	b.satisfies("$('members').querySelector('tbody > tr:last-child').offsetHeight < 60")

	pid := f.pid(third, pidMesh)
	f.freeze(third, pid)
	b.shows("body.stale #age", "data is stale")
	b.shows("#health.critical", "Stale data")
	b.picture("silent", 1200, 1100, "light")
	f.thaw(third, pid)
	b.shows("body:not(.stale) #age", "as of")

	// A node that has not replied has no release, and its configuration is unknown.
	b.satisfies(`!configurationLabel({status: "alive"}) && configurationLabel({status: "alive", release: "1"}) == "its own file"`)

	// Many instances and nodes fit on a large screen, and the broken instance comes first.
	b.eval("selected.instance = selected.node = ''")
	b.eval(crowd)
	b.picture("crowd", 1920, 2600, "light")
	b.shows("#more-moves", "Show all 50")
	b.shows("#more-events", "Show all 50")
	b.satisfies("document.documentElement.scrollHeight <= 2600")
	b.shows("#held tr:first-child", "VI_38nobody5 min: eth1 is down")
	b.shows("#alarms", "VI_38. Try: keepmesh explain VI_38")
	b.shows("#pools", "Pool dns: lb0 5, lb1 4")
	b.shows("#services", "HTTP_GET down: status 503")
	b.search("10.9.7.")
	b.shows("#shown", "1 of 50")
	b.call(nil, "Page.reload", nil)
	b.shows("#held .good", "n2")

	// A browser without a token is asked for one.
	b.eval(delayReply)
	f.write(third.Host, "/var/lib/keepmesh/api_tokens", 0o600, "read 0123456789abcdef wall\n")
	b.shows("#age", "requires a token")
	if b.eval("deliverReply().then(() => $('login').hidden)") != "false" {
		t.Fatal("a late reply to an earlier request has hidden the form for the token")
	}
	for _, x := range []struct{ token, element, says string }{{"0123456789abcdex", "#refused", "Invalid token"}, {"0123456789abcdef", "#age", "as of"}} {
		b.eval(fmt.Sprintf("$('token').value = %q; $('token').focus(); 0", x.token))
		b.press("Enter", 13)
		b.shows(x.element, x.says)
	}
}
