package guest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

const processorConf = `vrrp_instance VI {
    interface eth0
    virtual_router_id 51
    priority %d
    end_connections
    virtual_ipaddress {
        ` + processorVIP + `/24
    }
}
`

const processorVIP = "10.1.0.100"

// The gate, shared memory and netlink depend on the word size and the page size, so `make arm` runs
// this test on other processors. A pair's holder first freezes, and later dies.
func TestFailoverOnThisProcessor(t *testing.T) {
	if runtime.GOARCH == "amd64" && os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("make arm runs this; the labs cover amd64")
	}
	t.Logf("%s with pages of %d bytes, in %d", runtime.GOARCH, os.Getpagesize(), time.Now().Year())
	f := newFarmWith(t, lab.Netns)
	client := f.host(machine{name: "client", ports: []string{outside + " 10.1.0.200/24"}})
	launch := func(n int) (*lab.Host, *lab.Proc) {
		address := fmt.Sprint("10.1.0.", n)
		h := f.host(machine{name: fmt.Sprint("n", n), ports: []string{outside + " " + address + "/24"}})
		f.serve(h, ":80")
		return h, f.start(f.member(h, address, "10.1.0.1 10.1.0.2"), h, fmt.Sprintf(processorConf, 200-50*n))
	}
	n1, daemon := launch(1)
	n2, _ := launch(2)
	f.holder(processorVIP, n1, n2)
	if !f.repliesAt(client, n1) {
		t.Fatal("the working holder does not reply")
	}

	waiting := f.sharedConnection(client, n1, n2)
	pids, err := daemon.Tree()
	if err = errors.Join(err, n1.Freeze(deadline(t), pids...)); err != nil {
		t.Fatal(err)
	}
	f.holder(processorVIP, n2)
	f.awaitReset(waiting)
	f.holder(processorVIP, n1) // its kernel still has the address, so only the gate can silence it
	if f.repliesAt(client, n1) {
		t.Error("the frozen holder still replies")
	}
	f.answered(client, "http://"+processorVIP, map[string]int{"n2": 3})
	if err := n1.Thaw(deadline(t), pids...); err != nil {
		t.Fatal(err)
	}
	f.holder(processorVIP, n1, n2)
	f.eventually("the gate to open", func() bool { return f.repliesAt(client, n1) }, daemon.Output)

	waiting = f.sharedConnection(client, n1, n2)
	if err := n1.Kill(); err != nil {
		t.Fatal(err)
	}
	f.awaitReset(waiting)
	f.answered(client, "http://"+processorVIP, map[string]int{"n2": 3})
}

// repliesAt reports whether a request for the address is answered if it goes to the host's MAC address.
func (f *farm) repliesAt(client, h *lab.Host) bool {
	f.t.Helper()
	f.run(client, "ip", "neighbour", "replace", processorVIP, "dev", "eth0", "lladdr", h.MAC(0).String(), "nud", "permanent")
	defer f.run(client, "ip", "neighbour", "delete", processorVIP, "dev", "eth0")
	_, err := f.get(client, "http://"+processorVIP)
	return err == nil
}

// sharedConnection opens a silent connection, and waits until the backup has the holder's list of it.
func (f *farm) sharedConnection(client, holder, backup *lab.Host) net.Conn {
	f.t.Helper()
	conn, err := client.DialContext(deadline(f.t), "tcp", processorVIP+":80")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { conn.Close() })
	opened := time.Now()
	// The holder's status shows a list while it is still being sent, so wait for the next one too.
	f.awaitNewList(holder, backup)
	f.awaitNewList(holder, backup)
	f.t.Logf("the backup had the connection after %v", time.Since(opened))
	// A keep-alive probe would cause a reset too.
	if err := conn.(*net.TCPConn).SetKeepAlive(false); err != nil {
		f.t.Fatal(err)
	}
	return conn
}

// awaitNewList waits until the holder has listed its connections again, and the backup receives its lists.
func (f *farm) awaitNewList(holder, backup *lab.Host) {
	f.t.Helper()
	began := time.Now()
	var text string
	f.eventually("a copy of the connection", func() bool {
		age := time.Since(began)
		text = f.run(holder, binary, "status", "--json", "--run-dir", lab.RunDir)
		var report status.Status
		if json.Unmarshal([]byte(text), &report) != nil || len(report.Instances) == 0 {
			return false
		}
		c := report.Instances[0].Connections
		return c != nil && c.Listed > 0 && c.AgeMS < age.Milliseconds() && slices.Contains(c.Backups, backup.Name())
	}, func() string { return text })
}

func (f *farm) awaitReset(conn net.Conn) {
	f.t.Helper()
	if err := conn.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		f.t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		f.t.Errorf("the waiting client got %v, want a reset", err)
	}
}
