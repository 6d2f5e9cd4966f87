package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// browserZone is 5 h 45 min ahead of UTC, so it is hardly the zone of the nodes.
const browserZone = "Asia/Kathmandu"

// thirtyInstances returns a file whose names, and whose IPv6 addresses, differ only at the end.
func thirtyInstances() string {
	var conf strings.Builder
	for n := range 30 {
		name, addresses := fmt.Sprintf("VI_production_frankfurt_service_%d_public", n), fmt.Sprintf("10.7.0.%d/24", 100+n)
		switch {
		case n == 0:
			name = fleetName
		case n == 5:
			addresses += "\n10.7.0.211/24\n10.7.0.21/24"
		case n == 7:
			addresses = "2001:db8::7/64"
		case n%10 == 3:
			addresses = fmt.Sprintf("2001:db8:85a3:1234:5678:8a2e:370:73%02d/64", n)
		}
		fmt.Fprintf(&conf, "vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\n@n1 priority 250\n@n2 priority 200\n@n3 priority 150\nvirtual_ipaddress {\n%s\n}\n}\n",
			name, fleetVRID+n, addresses)
	}
	return conf.String()
}

// pageProbes is added to each page before its script runs.
//
// edits maps the path of a route to a function that changes its replies, for the states that a lab
// cannot produce quickly. disagreements collects each badge that contradicts its headline.
const pageProbes = `
window.edits = {};
const realFetch = fetch;
window.fetch = async (url, options) => {
	const reply = await realFetch(url, options), body = await reply.text(), edit = edits[url.split("?")[0]];
	return reply.type == "opaque" ? reply : new Response(edit && reply.ok ? edit(body) : body, reply);
};
window.editStatus = change => {
	edits["/v1/status"] = body => {
		const s = JSON.parse(body);
		change(s);
		return JSON.stringify(s);
	};
	return loadStatus();
};
window.disagreements = new Set();
setInterval(() => {
	const badge = document.getElementById("health")?.textContent, headline = document.getElementById("h-alarms")?.textContent;
	const begins = {Healthy: "Served and redundant", "No spare": "Served without a spare", Outage: "Not served"}[badge];
	if (begins && !headline.startsWith(begins)) disagreements.add(badge + " above " + headline);
}, 20);
window.withText = (selector, text) => [...document.querySelectorAll(selector)].find(e => e.textContent.includes(text));
window.selectText = e => getSelection().setBaseAndExtent(e.firstChild, 0, e.lastChild, e.lastChild.length);
window.isOnTop = e => {
	const r = e.getClientRects()[0];
	return e.contains(document.elementFromPoint(r.x + r.width / 2, r.y + 2));
};
`

// editStatus runs statements on each status, as s, before the page gets it. It returns after a refresh.
func (b *browser) editStatus(statements string) {
	b.f.t.Helper()
	b.eval("editStatus(s => {" + statements + "})")
}

// has fails the test unless an expression has the wanted value now.
func (b *browser) has(expression, want string) {
	b.f.t.Helper()
	if got := b.eval(expression); got != want {
		b.f.t.Errorf("%s is %q, want %q", expression, got, want)
	}
}

// showsTime waits for a time of day after the given words, and compares it with want in the browser's zone.
func (b *browser) showsTime(selector, words string, want time.Time) {
	b.f.t.Helper()
	b.shows(selector, words)
	text := b.eval(fmt.Sprintf("withText(%q, %q).textContent", selector, words))
	match := regexp.MustCompile(regexp.QuoteMeta(words) + `(?:\d{4}-\d\d-\d\d )?(\d\d:\d\d)(?::\d\d)?( [+-]\d{4})?`).FindStringSubmatch(text)
	want = want.In(time.FixedZone(browserZone, (5*60+45)*60))
	for _, slack := range []time.Duration{-time.Minute, 0, time.Minute} {
		if match != nil && match[1] == want.Add(slack).Format("15:04") && match[2] == "" {
			return
		}
	}
	b.f.t.Errorf("want %q and about %s in %q", words, want.Format("15:04"), text)
}

// An operator in another time zone relies on the page of a cluster with thirty instances. The steps
// share one lab and one browser.
func TestPageDuringAnIncident(t *testing.T) {
	t.Parallel()
	needChromium(t)
	f := newFleet(t, fleetOptions{mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100", 1)
	}})
	f.startAll()
	b := f.browse(f.hostNamed("client"), "about:blank")
	b.call(nil, "Page.enable", nil)
	b.call(nil, "Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": pageProbes})
	b.call(nil, "Emulation.setTimezoneOverride", map[string]any{"timezoneId": browserZone})
	b.call(nil, "Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true})
	for _, step := range []struct {
		name string
		run  func(*browser)
	}{
		{"pushes", pageShowsPushes},
		{"badge", pageBadgeFollowsTheHeadline},
		{"long names", pageShowsWholeNames},
		{"search", pageFindsEveryAddress},
		{"visible focus", pageKeepsTheFocusVisible},
		{"selection and focus", pageKeepsSelectionAndFocus},
		{"many alarms", pageOpensSimilarAlarms},
		{"many events", pageSearchesAllEvents},
		{"operators", pageNamesOperators},
		{"links", pageLinksToOtherNodes},
		{"cut-off node", pageOfACutOffNode},
		{"dead holder", pageRemembersADeadHolder},
		{"token", pageAsksForAToken},
		{"old data", pageSaysThatItsDataIsOld},
	} {
		f.step(step.name, func(_ *testing.T, f *fleet) {
			b.f = f
			b.resize(1280, 800)
			b.open("http://10.7.0.3:9100/")
			b.shows("#age", "as of")
			step.run(b)
			b.has("[...disagreements].join()", "")
		})
	}
}

// open loads a page, and waits until the previous one is gone.
func (b *browser) open(url string) {
	b.f.t.Helper()
	b.eval("window.isPrevious = true")
	b.call(nil, "Page.navigate", map[string]any{"url": url})
	b.satisfies("!window.isPrevious && document.readyState == 'complete'")
}

func pageShowsPushes(b *browser) {
	f, first := b.f, b.f.node(1)
	f.pushAndInterrupt(first, strings.Replace(first.conf, "    priority 250", "@n1 priority 250\n@n2 priority 200\n@n3 priority 150", 1), "--now", "--confirm", "30m")
	b.shows("#pushed", "awaits confirmation")
	deadline := time.Now().Add(30 * time.Minute)
	b.showsTime("#summary", "rolled back at ", deadline)
	b.search("confirmed")
	b.showsTime("#events li", "must be confirmed by ", deadline)
	b.showsTime("#events time", "", time.Now())
	b.search("")
	f.exits(first, "config abort", 0)
	b.shows("#config", "was rolled back: aborted by root")
	b.shows("#alarms", "was rolled back: aborted by root")
	b.showsTime("#config", "from n1 at ", deadline.Add(-30*time.Minute))

	f.pushed(first, thirtyInstances(), "--now")
	b.shows("#config", "succeeded")
	b.satisfies("!$('alarms').textContent.includes('rolled back') && document.querySelectorAll('#held .good').length == 30")

	// The other formats of the daemon: a stall, the expiry of a certificate, and the end of a drain.
	b.editStatus(`s.alarms = [{severity: "note", text: "Sunday 2026-01-04 22:13 -0100, 2026-01-04 22:13 UTC, 2026-01-04T22:13:05+01:00"}]`)
	b.shows("#alarms", "Monday 2026-01-05 04:58, 2026-01-05 03:58, 2026-01-05 02:58:05")
}

func pageBadgeFollowsTheHeadline(b *browser) {
	const noSpare = `s.alarms = []; s.service = {state: "no_spare", reason: "no_backup", text: "no backup is known"};`
	b.editStatus(noSpare)
	b.has("$('health').textContent + ': ' + $('h-alarms').textContent", "No spare: Served without a spare: no backup is known")
	b.editStatus(noSpare + `s.instances[0].verified = {doubt: "no reply"}`)
	b.shows("#health", "Critical")
	b.shows("#h-alarms", "no backup is known. Clients may not reach VI_1")
}

// cutTexts lists the addresses, instances and holders that do not fit into their cells or into the window.
const cutTexts = `[...$("held").rows].flatMap(tr => [...tr.cells].slice(0, 3)).filter(td => {
	const text = new Range();
	text.selectNodeContents(td);
	return text.getBoundingClientRect().right > Math.min(td.getBoundingClientRect().right, td.closest("section").getBoundingClientRect().right) + 1;
}).map(td => td.textContent).join()`

func pageShowsWholeNames(b *browser) {
	for _, query := range []string{"", "3_public"} { // a short list has larger text
		b.search(query)
		for _, width := range []int{390, 1100, 1280, 1920} {
			b.resize(width, 800)
			b.has(cutTexts, "")
			b.has("[document.documentElement, $('held').closest('section')].every(e => e.scrollWidth <= e.clientWidth)", "true")
		}
	}
	for _, width := range []int{390, 1280, 1920} {
		b.picture(fmt.Sprint("thirty-", width), width, 1100, "light")
	}
}

func pageFindsEveryAddress(b *browser) {
	const long = "2001:db8:85a3:1234:5678:8a2e:370:7313/64"
	for query, want := range map[string]string{
		"10.7.0.211": "10.7.0.211/24 +2",
		"10.7.0.21":  "10.7.0.21/24 +2",
		"2001:0DB8:85A3:1234:5678:8A2E:0370:7313": long,
		"0370:7313": long,
		"2001:0db8:0000:0000:0000:0000:0000:0007/64": "2001:db8::7/64",
		"2001:db8:0::7": "2001:db8::7/64",
	} {
		b.search(query)
		b.has("[...$('held').rows].map(tr => tr.cells[0].textContent).join()", want)
	}
}

func pageKeepsTheFocusVisible(b *browser) {
	b.resize(960, 480) // a large screen at 200 %
	b.eval("document.querySelector('.skip').focus()")
	b.press("Enter", 13)
	b.satisfies("$('summary').contains(document.activeElement)")
	b.has("isOnTop(document.activeElement) && isOnTop($('h-alarms'))", "true")
	b.eval("document.querySelector('#held tr:last-child .more').focus()")
	for range 20 {
		b.call(nil, "Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": "Tab", "windowsVirtualKeyCode": 9, "modifiers": 8}) // with Shift
		b.has("isOnTop(document.activeElement)", "true")
	}
}

func pageKeepsSelectionAndFocus(b *browser) {
	const (
		selection = "getSelection().toString()"
		outage    = `Object.assign(s.instances[20], {held: "nobody", owner: ""});`
		alarm     = `s.alarms.unshift({severity: "note", kind: "log", subject: "%[1]s", text: "%[1]s has a problem", try: "keepmesh explain %[1]s"});`
	)
	b.eval("selectText(withText('#held .lead', '10.7.0.106'))")
	b.editStatus(outage)
	b.shows("#held .bad", "nobody")
	b.has(selection, "10.7.0.106")
	b.eval("getSelection().removeAllRanges()")
	b.editStatus("")

	const focusPlace = "document.activeElement.textContent + ' in row ' + document.activeElement.closest('tr').rowIndex"
	b.eval("withText('#held .more', 'service_6_').focus()")
	before := b.eval(focusPlace)
	b.editStatus(outage)
	b.has(focusPlace, before)
	b.eval("document.activeElement.blur()")
	b.editStatus(outage)
	b.has("$('held').rows[0].cells[2].textContent", "nobody")

	// A selected command stays when another alarm comes before it, and when its own alarm ends.
	b.editStatus(fmt.Sprintf(alarm, "one"))
	b.eval("selectText(withText('#alarms code', 'explain one'))")
	b.editStatus(fmt.Sprintf(alarm, "one") + fmt.Sprintf(alarm, "two"))
	b.has(selection, "keepmesh explain one")
	b.has("$('alarms').firstChild.textContent.includes('two') && !document.body.innerText.includes('out of date')", "true")
	b.editStatus("")
	b.has(selection, "keepmesh explain one")
	b.has("document.body.innerText.includes('The selected text is out of date')", "true")
	b.click("h1")
	b.editStatus("")
	b.has("/explain one|out of date/.test(document.body.innerText)", "false")

	// New events push the selected one out of the list.
	b.satisfies("$('events').children.length > 3")
	b.eval("selectText($('events').children[2].lastChild)")
	before = b.eval(selection)
	b.eval(manyEvents)
	b.shows("#events", "filler")
	b.has(selection, before)
}

func pageOpensSimilarAlarms(b *browser) {
	b.editStatus(`s.alarms = s.instances.map(i => ({severity: "warning", kind: "fault", instance: i.name, subject: i.name, text: i.name + " has a problem"}))`)
	b.shows("#alarms", "27 more alarms of this kind")
	b.click("#alarms button")
	b.has("$('alarms').textContent.match(/_public has a problem/g).length", "29")
}

// manyEvents adds 500 events to the next replies. They are newer than the real ones, and the oldest is a needle.
const manyEvents = `{
	const soon = Date.now() + 60e3, event = n => ({node: "n2", seq: 1e6 + n, kind: "mesh", at: new Date(soon + n).toISOString(), text: n ? "filler " + n : "needle"});
	edits["/v1/cluster/events"] = body => body + [...Array(500).keys()].map(n => JSON.stringify(event(n))).join("\n");
	eventFeed.loadedKey = null;
	loadStatus();
}`

func pageSearchesAllEvents(b *browser) {
	b.eval(manyEvents)
	b.shows("#events", "filler 499")
	b.showsTime("h2", "Recent events since ", time.Now().Add(-time.Hour))
	b.shows("#more-events", "To see older ones, search or run keepmesh events")
	b.click("#more-events button")
	b.has("$('events').children.length", "200")
	b.search("needle")
	b.has("$('events').lastChild.lastChild.textContent", "needle")
}

func pageNamesOperators(b *browser) {
	f := b.f
	f.exits(f.node(2), "maintenance on --reason <i>kernel</i>", 0)
	f.exits(f.node(1), "failover VI_1 --to n3 --hold 2h", 0)
	end := time.Now().Add(2 * time.Hour)
	b.shows("#alarms", "n2 is in maintenance by root on n2: <i>kernel</i>")
	b.shows("#members", "by root on n2: <i>kernel</i>")
	b.showsTime("#alarms", "VI_1 is kept on n3 by root on n1, until ", end)
	b.search(fleetName)
	b.click("#held .more")
	b.showsTime("#held dd", "by root on n1, until ", end)
	b.showsTime("#held .detail td", "kept here until ", end)
	b.shows("#held .detail", "1 (base 200, lowered: maintenance)")
	b.shows("#moves tbody tr:first-child", "VI_1n1 to n3")
	b.shows("#moves tbody tr:first-child", "root on n1")
	b.shows("#moves tbody tr:first-child", "(planned)at most ")
	b.showsTime("#moves time", "", time.Now())
	b.search("moves it here")
	b.shows("#events", "root on n1 moves it here for 2 h")
	f.exits(f.node(2), "maintenance off", 0)
}

func pageLinksToOtherNodes(b *browser) {
	b.click("#members tbody tr:nth-child(2) .more")
	b.shows("#members .detail a", "http://10.7.0.2:9100/")
	b.eval("document.querySelector('#members .detail a').focus()")
	b.press("Enter", 13)
	b.shows("#node", "n2")
	b.eval("withText('footer a', 'n1').focus()")
	b.press("Enter", 13)
	b.shows("#node", "n1")
	b.shows("#held", fleetName)
}

func pageOfACutOffNode(b *browser) {
	f := b.f
	cut := f.isolate(f.node(1))
	b.shows("#alarms", "Check whether n1 is cut off from the network")
	b.shows("#h-alarms", "Served without a spare: n1 is unreachable")
	f.cluster(f.node(3), "give up on n1", func(s *statusOf) bool { return memberStatus(s, "n1") == "dead" })
	b.editStatus("")
	b.shows("#members tbody tr:first-child", "n1unreachable")
	b.has(`/\bdown\b/.test($('summary').innerText + $('members').innerText)`, "false")

	b.shows("#moves", "n1 to n2")
	b.click("#moves summary") // the instances that moved together share a row
	b.satisfies("$('moves').innerText.match(/_public/g).length > 5")

	b.open("http://10.7.0.1:9100/") // the browser still reaches the node
	b.shows("#health", "In a minority")
	b.shows("#quorum", "no quorum")
	b.shows("#members", "n2unreachable")
	b.shows("#members", "n3unreachable")
	b.has(`/\bdown\b|nobody/i.test($('h-alarms').innerText + $('held').innerText + $('members').innerText)`, "false")
	b.has("!document.querySelector('#held .good, .calm')", "true")
	b.shows("#h-alarms", "n2 or n3 may be serving")
	b.shows("footer", "other nodes: n2, n3") // from the earlier visit, because n1 cannot ask them now
	b.picture("minority", 1280, 800, "light")
	f.undo(cut)
}

// The page is opened after the death of a node that held the address earlier.
func pageRemembersADeadHolder(b *browser) {
	f, address := b.f, "10.7.0.101"
	// n2 took the address when n1 was cut off. It has moved back to n1 at the latest now.
	f.holds(address, "n1")
	b.search(address)
	const tenure = "[...document.querySelectorAll('.bar button')].findLast(b => b.textContent == 'n2')?.title"
	b.satisfies("document.querySelector('.bar button:last-child')?.textContent == 'n1' && !!" + tenure)
	b.eval("window.focused = [...document.querySelectorAll('.bar button')].findLast(b => b.textContent == 'n2'); focused.focus()")
	want := b.eval(tenure)

	// A stretch keeps the focus if its times change, and says so if its start is out of range.
	b.eval(`edits["/v1/holders"] = body => JSON.stringify(JSON.parse(body).map(c => {
		const stretches = c.stretches.filter(x => x.node == "n2").slice(-1).map(x => ({...x, from: new Date(Date.now() - 2 * 3600e3)}));
		return {...c, stretches};
	})); timelineFeed.loadedKey = null; loadStatus()`)
	b.satisfies("/for at least [12] h/.test(" + tenure + ")")
	b.has("document.activeElement == focused", "true")

	f.powerOff(f.node(2))
	b.open("http://10.7.0.3:9100/")
	b.search(address)
	b.shows("#members", "n2unreachable")
	b.satisfies("!!" + tenure)
	b.has(tenure, want)
	b.shows("#moves", "n2 to n1")
}

func pageAsksForAToken(b *browser) {
	const token = "0123456789abcdef"
	b.f.write(b.f.node(3).Host, "/var/lib/keepmesh/api_tokens", 0o600, "read "+token+" wall\n")
	enter := func(text string) {
		b.open("http://10.7.0.3:9100/")
		b.shows("#health", "Token required")
		b.has("document.body.innerText.includes('VI_1')", "false")
		b.click("#token")
		b.call(nil, "Input.insertText", map[string]any{"text": text})
		b.click("#login button")
	}
	enter("“" + token + "”") // as copied from a chat
	b.shows("#refused", "Invalid token")
	enter(" " + token + " ")
	b.shows("#held", fleetName)
	b.shows("#config", "succeeded")
	b.has("$('login').hidden && location.href", "http://10.7.0.3:9100/")
}

func pageSaysThatItsDataIsOld(b *browser) {
	b.resize(390, 800)
	b.eval("window.fetch = () => Promise.reject(new TypeError()); scrollTo(0, 1500)")
	b.shows("body.stale #old-data", "No reply from n3. The data on this page is old")
	b.has("scrollY > 1000 && $('old-data').checkVisibility() && $('old-data').getBoundingClientRect().bottom == innerHeight", "true")
	b.has("$('h-alarms').closest('main').computedStyleMap().get('opacity').value", "1") // dimmed text lacks contrast
	b.has("getComputedStyle($('h-alarms'), '::before').content", `"Last known state: "`)
}
