package takeover

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestTakeoverBackNeedsThePushedVersion(t *testing.T) {
	const old = "vrrp_instance A {\n interface eth0\n virtual_router_id 5\n priority 150\n virtual_ipaddress {\n 192.0.2.1\n }\n}\n"
	current := strings.Replace(old, "192.0.2.1", "192.0.2.1\n 192.0.2.2", 1)
	pushedText := strings.Replace(current, " priority 150", "@lb1 priority 150\n@lb2 priority 90\n fencing_policy quorum", 1)
	pushed := pushedVersion{number: 3, text: &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: pushedText}}}, nodeID: "lb1"}
	var exported strings.Builder
	c, _ := config.Load(pushed.text, config.Options{NodeID: "lb1"})
	if err := c.WriteEffective(&exported); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "keepalived.conf")
	for text, refused := range map[string]bool{old: true, "": true, current: false, exported.String(): false} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := checkExported(&out, pushed, file)
		if refused != (err != nil) {
			t.Errorf("got %v and %q for:\n%s", err, &out, text)
		}
		if text == old && !strings.Contains(out.String(), "192.0.2.2") {
			t.Errorf("the missing address is not named: %s", &out)
		}
	}
}

// newPushedHost returns a host that has switched, and runs a pushed version.
func newPushedHost(t *testing.T, text string) *host {
	t.Helper()
	h := newHost(t, "")
	h.expect(t, h.forward(), "", "keepmesh", 1)
	h.pushed = func() (pushedVersion, error) {
		return pushedVersion{number: 3, text: config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}}, nil
	}
	return h
}

const plainVersion = "# web\nvrrp_instance A {\n interface eth0\n virtual_router_id 5\n virtual_ipaddress {\n 192.0.2.1\n }\n}\n"

func TestWaysBackExportThroughALink(t *testing.T) {
	const managed = "/srv/keepalived.conf"
	for _, isRemoval := range []bool{false, true} {
		h := newPushedHost(t, plainVersion)
		previous := h.read(config.DefaultFile)
		h.put(managed, previous)
		h.put(config.DefaultFile, hostFile{link: h.root + managed})
		run := h.back
		if isRemoval {
			run = func() error { return errors.Join(h.uninstall(), h.removePolicy()) }
		}
		h.expect(t, run(), "", "keepalived", 2)
		copies, _ := filepath.Glob(h.root + config.DefaultFile + ".*")
		if len(copies) != 1 || h.read(strings.TrimPrefix(copies[0], h.root)) != previous {
			t.Errorf("got the copies %v, want one of the previous file", copies)
		}
		if got := h.read(managed).text; got != plainVersion || h.read(config.DefaultFile).link == "" {
			t.Errorf("the link is gone, or its target has %q", got)
		}
	}
}

func TestTakeoverBackExportsOverAFileWithErrorsOfItsOwn(t *testing.T) {
	h := newPushedHost(t, plainVersion)
	h.put(config.DefaultFile, hostFile{text: plainVersion + "vrrp_instance B {\n", mode: 0o644})
	h.expect(t, h.back(), "", "keepalived", 2)
	if got := h.read(config.DefaultFile).text; got != plainVersion {
		t.Errorf("keepalived runs %q", got)
	}
}

func TestFailedTakeoverBackUndoesItsExport(t *testing.T) {
	h := newPushedHost(t, plainVersion)
	before := h.files()
	h.verdict = "Unknown keyword 'bogus'"
	h.expect(t, h.back(), "would not run the whole file", "keepmesh", 1)
	h.expectFiles(t, before)
}

func TestTakeoverBackExportsNothingThatNeedsKeepmesh(t *testing.T) {
	h := newPushedHost(t, strings.Replace(plainVersion, " interface", " advert_transport udp\n interface", 1))
	before := h.files()
	h.expect(t, h.back(), "advert_transport udp", "keepmesh", 1)
	h.expectFiles(t, before)
}

// A host that went back to keepalived still has the pushed version, which keepmesh would run.
func TestTakeoverRefusesAnOlderPushedVersion(t *testing.T) {
	const stored = "vrrp_instance VI {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
	v := pushedVersion{number: 3, text: config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: stored}}}}
	for text, refused := range map[string]bool{stored: false, strings.Replace(stored, "10.0.0.1", "10.0.0.1\n 10.0.0.2", 1): true} {
		file := filepath.Join(t.TempDir(), "keepalived.conf")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := checkStoredVersion(&out, v, file); (err != nil) != refused || strings.Contains(out.String(), "10.0.0.2") != refused {
			t.Errorf("%v\n%s", err, &out)
		}
	}
}

func TestTakeoverBackNeedsAScriptForEachBuiltInCheck(t *testing.T) {
	const example = repository + "/deploy/examples/three-nodes.conf"
	pushed := pushedVersion{number: 3, text: config.File(example), nodeID: "lb1"}
	active := pushed.load("")
	exported, _ := active.ForKeepalived()
	for model, want := range map[*config.Config]bool{active: true, exported: false} {
		var text bytes.Buffer
		file := filepath.Join(t.TempDir(), "keepalived.conf")
		if err := errors.Join(model.WriteEffective(&text), os.WriteFile(file, text.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := checkExported(io.Discard, pushed, file); (err != nil) != want {
			t.Errorf("going back: got %v, want a refusal: %t\n%s", err, want, &text)
		}
		if err := checkStoredVersion(io.Discard, pushed, file); err != nil {
			t.Errorf("switching again: got %v, want no error", err)
		}
	}
}

func TestTakeoverBackNeedsTheNameOfASubnetsInterface(t *testing.T) {
	fileWith := func(dev string) string {
		file := filepath.Join(t.TempDir(), "keepalived.conf")
		if err := os.WriteFile(file, []byte("vrrp_instance VI {\n interface "+dev+"\n virtual_router_id 1\n}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	const subnet = "192.0.2.0/24"
	pushed := pushedVersion{number: 3, text: config.File(fileWith(subnet)), chosen: map[string]string{subnet: "ens18"}}
	for dev, isRefused := range map[string]bool{subnet: true, "eth0": true, "ens18": false} {
		if err := checkExported(io.Discard, pushed, fileWith(dev)); (err != nil) != isRefused {
			t.Errorf("%s: got %v, want a refusal: %t", dev, err, isRefused)
		}
	}
	if err := checkExported(io.Discard, pushedVersion{}, fileWith(subnet)); err == nil {
		t.Error("an own file with a subnet is accepted")
	}
}

// `cluster leave` has stopped the daemon, and set keepalived.conf aside.
func TestWaysBackWithoutAConfiguration(t *testing.T) {
	for _, isRemoval := range []bool{false, true} {
		h := newHost(t, "")
		if err := h.forward(); err != nil {
			t.Fatal(err)
		}
		h.running = ""
		h.output.Reset()
		file := h.root + config.DefaultFile
		if err := os.Rename(file, file+".former"); err != nil {
			t.Fatal(err)
		}
		run := h.back
		if isRemoval {
			run = h.uninstall
		}
		if err := run(); err != nil || h.running != "" || h.hasDropIn() {
			t.Errorf("got %v, and %q runs", err, h.running)
		}
		if said := h.output.String(); strings.Contains(said, "warning") || (!isRemoval && !strings.Contains(said, config.DefaultFile+".former")) {
			t.Errorf("got %q", said)
		}
	}
}
