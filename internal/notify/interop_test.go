package notify

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// oracleConfig gives every instance and the group all scripts. With reduced,
// VI_3 to VI_5 are gone.
func oracleConfig(rec, fifo string, reduced bool) string {
	hooks := func(tag string) string {
		var b strings.Builder
		for _, h := range []string{"master", "backup", "fault", "stop"} {
			fmt.Fprintf(&b, "  notify_%s \"%s %s %s 'two words'\"\n", h, rec, tag, h)
		}
		fmt.Fprintf(&b, "  notify \"%s %s any\"\n", rec, tag)
		return b.String()
	}
	instance := func(n int, iface, extra string) string {
		return fmt.Sprintf(`vrrp_instance VI_%d {
  interface %s
  virtual_router_id %d
  priority 100
  version 3
  advert_int 0.1
  virtual_ipaddress { 10.77.0.10%d/24 }
%s%s}
`, n, iface, n, n, hooks(fmt.Sprintf("v%d", n)), extra)
	}
	text := fmt.Sprintf("global_defs {\n  script_user root\n  enable_script_security\n  notify_fifo %s\n}\n", fifo) +
		instance(1, "eth0", "") + instance(2, "eth0", "")
	if !reduced {
		text += instance(3, "eth0", "  notify_deleted\n") +
			instance(4, "eth0", fmt.Sprintf("  notify_deleted \"%s v4 deleted\"\n", rec)) +
			instance(5, "eth0", "")
	}
	return text + "vrrp_sync_group G {\n  group { VI_1 VI_2 }\n" + hooks("g") + "}\n"
}

// keepalived runs the real daemon through every kind of transition. It returns the lines on its
// FIFO, whether each line came from a removal, and the script runs in start order.
func keepalived(t *testing.T, dir string) (lines []string, removed []bool, scripts []string) {
	t.Helper()
	netns := testnet.ForKeepalived(t)
	rec, log := recorder(t, dir)
	fifo, conf := filepath.Join(dir, "fifo"), filepath.Join(dir, "k.conf")
	write := func(reduced bool) {
		t.Helper()
		if err := os.WriteFile(conf, []byte(oracleConfig(rec, fifo, reduced)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(false)
	pid := func(name string) string { return filepath.Join(dir, name) }
	cmd := exec.Command("ip", "netns", "exec", netns, "keepalived", "-n", "-l", "-P", "-G",
		"-f", conf, "-p", pid("p"), "-r", pid("r"), "-c", pid("c"))
	var out testlog.Log
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { cmd.Wait(); close(ended) }()
	defer func() {
		cmd.Process.Kill()
		<-ended
		if t.Failed() {
			t.Log(out.String())
		}
	}()

	got := make(chan string, 1000)
	var reader *os.File
	for deadline := time.Now().Add(waitTimeout); reader == nil; time.Sleep(time.Millisecond) {
		// Opened for writing too, so that a new FIFO at the path is noticed by
		// its lines and not by an end of file.
		if info, err := os.Lstat(fifo); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
			reader, _ = os.OpenFile(fifo, os.O_RDWR, 0)
		}
		if time.Now().After(deadline) {
			t.Fatalf("keepalived created no FIFO:\n%s", out.String())
		}
	}
	follow := func(f *os.File) {
		go func() {
			for in := bufio.NewReader(f); ; {
				l, err := in.ReadString('\n')
				if err != nil {
					return
				}
				got <- l
			}
		}()
	}
	follow(reader)
	inReload := false
	await := func(n int, state string) {
		t.Helper()
		for n > 0 {
			select {
			case l := <-got:
				lines, removed = append(lines, l), append(removed, inReload)
				if strings.Contains(l, " "+state+" ") {
					n--
				}
			case <-time.After(waitTimeout):
				t.Fatalf("keepalived does not reach %s; so far:\n%s", state, strings.Join(lines, ""))
			}
		}
	}
	await(6, Master)
	testnet.IP(t, netns, "link set eth1 down")
	await(6, Fault)
	testnet.IP(t, netns, "link set eth1 up")
	await(6, Master)

	write(true)
	before := inodeOf(fifo)
	var reader2 *os.File
	remade := func() bool { // the FIFO is briefly missing
		if now := inodeOf(fifo); now != 0 && now != before {
			reader2, _ = os.OpenFile(fifo, os.O_RDWR, 0)
		}
		return reader2 != nil
	}
	if err := cmd.Process.Signal(unix.SIGHUP); err != nil {
		t.Fatal(err)
	}
	// keepalived recreates its FIFOs on a reload.
	for deadline := time.Now().Add(waitTimeout); !remade(); time.Sleep(100 * time.Microsecond) {
		if time.Now().After(deadline) {
			t.Fatal("keepalived did not reload")
		}
	}
	reader.Close()
	defer reader2.Close()
	follow(reader2)
	inReload = true
	await(2, Deleted)
	await(1, Fault)
	inReload = false
	if err := cmd.Process.Signal(unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	await(3, Stop)
	<-ended
	return lines, removed, recorded(t, log)
}

// The same transitions must start the same scripts with the same arguments in
// the same order, and put the same bytes on the FIFO, as keepalived.
func TestScriptsAndFIFOLinesMatchKeepalived(t *testing.T) {
	theirs := t.TempDir()
	lines, removed, scripts := keepalived(t, theirs)

	ours := t.TempDir()
	rec, log := recorder(t, ours)
	fifo := filepath.Join(ours, "fifo")
	hooks := func(tag string) Hooks {
		h := func(event, rest string) *script.Command { return resolve(t, rec+" "+tag+" "+event+rest) }
		return Hooks{
			Master: h("master", " 'two words'"), Backup: h("backup", " 'two words'"),
			Fault: h("fault", " 'two words'"), Stop: h("stop", " 'two words'"), Any: h("any", ""),
		}
	}
	cfg := Config{Hooks: map[Object]Hooks{{ipc.Group, "G"}: hooks("g")}, FIFOs: []FIFOConfig{{Path: fifo}}}
	for i := 1; i <= 5; i++ {
		h := hooks(fmt.Sprintf("v%d", i))
		switch i {
		case 3:
			h.TellDeleted = true
		case 4:
			h.TellDeleted, h.Deleted = true, resolve(t, rec+" v4 deleted")
		}
		cfg.Hooks[Object{ipc.Instance, fmt.Sprintf("VI_%d", i)}] = h
	}
	n, _ := newNotifier(t)
	if err := n.Apply(cfg); err != nil {
		t.Fatal(err)
	}
	read := readAll(t, fifo)
	for i, l := range lines {
		c, err := parseLine(l)
		if err != nil {
			t.Fatal(err)
		}
		if removed[i] {
			c.State = Deleted
		}
		deliver(t, n, c)
		flush(t, n)
	}
	flush(t, n)
	n.Close(context.Background())
	if d := gocmp.Diff(strings.Join(lines, ""), read()); d != "" {
		t.Errorf("FIFO (-keepalived +keepmesh):\n%s", d)
	}
	if d := gocmp.Diff(scripts, recorded(t, log)); d != "" {
		t.Errorf("scripts (-keepalived +keepmesh):\n%s", d)
	}
}

func parseLine(l string) (Change, error) {
	kind, rest, ok1 := strings.Cut(l, " \"")
	name, rest, ok2 := strings.Cut(rest, "\" ")
	f := strings.Fields(rest)
	if !ok1 || !ok2 || len(f) != 2 {
		return Change{}, errors.New("unknown line " + strconv.Quote(l))
	}
	prio, err := strconv.Atoi(f[1])
	c := Change{Kind: ipc.Instance, Name: name, State: f[0], Priority: prio}
	if kind == "GROUP" {
		c.Kind = ipc.Group
	}
	return c, err
}

func inodeOf(path string) uint64 {
	var st unix.Stat_t
	if unix.Lstat(path, &st) != nil {
		return 0
	}
	return st.Ino
}
