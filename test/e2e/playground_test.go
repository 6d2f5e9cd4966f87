package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// playground drives `keepmesh demo --stay` through pipes.
type playground struct {
	t       *testing.T
	cmd     *exec.Cmd
	program string
	dir     string // its working directory and TMPDIR
	input   io.WriteCloser
	output  *bufio.Reader
	url     string
	holder  string // as the client last saw it
}

func startPlayground(t *testing.T, as func(...string) []string) *playground {
	t.Helper()
	p := &playground{t: t, program: forAll(t)}
	p.dir = filepath.Dir(p.program)
	script.Check(os.Chmod(p.dir, 0o777))
	argv := as(p.program, "demo", "--stay")
	p.cmd = exec.CommandContext(deadline(t, 3*time.Minute), argv[0], argv[1:]...)
	p.cmd.Dir = p.dir
	p.cmd.Env = append(os.Environ(), "TMPDIR="+p.dir, "VISUAL=sed -i s/10.0.0.100/192.0.2.7/")
	p.input = script.Must(p.cmd.StdinPipe())
	p.output = bufio.NewReader(script.Must(p.cmd.StdoutPipe()))
	p.cmd.Stderr = p.cmd.Stdout
	script.Check(p.cmd.Start())
	found := p.expect(`(http://127.0.0.1:\d+) .* (lb\d) served\.`)
	p.url, p.holder = found[1], found[2]
	return p
}

// expect matches the output up to the next prompt, as one line.
func (p *playground) expect(expr string) []string {
	p.t.Helper()
	var text string
	for !strings.HasSuffix(text, "\nplayground>") {
		more, err := p.output.ReadString('>')
		text += more
		if err != nil {
			p.t.Fatalf("the playground has ended:\n%s", text)
		}
	}
	p.t.Log(text)
	found := regexp.MustCompile(expr).FindStringSubmatch(strings.ReplaceAll(text, "\n", " "))
	if found == nil {
		p.t.Fatalf("the output does not match %q", expr)
	}
	return found
}

func (p *playground) enter(line, expr string) []string {
	p.t.Helper()
	fmt.Fprintln(p.input, line)
	return p.expect(expr)
}

// failsOver injects a fault on the holder, which another node must replace.
func (p *playground) failsOver(fault string) {
	p.t.Helper()
	p.holder = p.enter(fault+" "+p.holder, `then (lb[^`+p.holder[2:]+`]) served\.`)[1]
}

func (p *playground) pageReplies(method, path string, want int) {
	p.t.Helper()
	reply, err := http.DefaultClient.Do(script.Must(http.NewRequest(method, p.url+path, nil)))
	if err != nil {
		p.t.Fatal(err)
	}
	reply.Body.Close()
	if reply.StatusCode != want {
		p.t.Errorf("%s %s: got %s, want %d", method, path, reply.Status, want)
	}
}

func (p *playground) exitsCleanly(want int) {
	p.t.Helper()
	rest, _ := io.ReadAll(p.output)
	err := p.cmd.Wait()
	files, _ := filepath.Glob(p.dir + "/keepmesh-*")
	if left := append(files, leftovers(p.t, p.program)...); p.cmd.ProcessState.ExitCode() != want || len(left) > 0 {
		p.t.Errorf("it exited with %v, want %d, and left %v:\n%s", err, want, left, rest)
	}
}

func TestPlayground(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Nftables)
	if lab.Rootless() { // the tests have a network of their own
		script.Check(netlink.LinkSetUp(script.Must(netlink.LinkByName("lo"))))
	}
	p := startPlayground(t, func(argv ...string) []string { return argv })
	p.pageReplies("POST", "/v1/reload", http.StatusForbidden)
	p.enter("takeover", "takeover is refused")
	p.enter("cut lb4", "unknown node")
	p.enter("lb2 status --json", `"node": "lb2"`)
	p.failsOver("cut")
	p.enter("off lb1", "The client saw")
	p.enter("lb1 status", "lb1 is off")
	p.pageReplies("GET", "/v1/status", http.StatusOK)
	p.input.Close()
	p.exitsCleanly(0)
}

func TestPlaygroundWithoutRoot(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.UserNS)
	p := startPlayground(t, asNobody)
	p.failsOver("off")
	p.pageReplies("GET", "/", http.StatusOK)
	p.holder = p.enter("repair", `(lb\d) served\.`)[1]
	p.enter("status", "3 of 3 nodes")
	p.failsOver("fail")
	p.enter("repair", "served")
	p.enter("config edit --yes --allow-loss --now", "version 2 .* now calls 192.0.2.7")

	// The address has a holder only if the check runs, and fails to write.
	conf := string(script.Must(os.ReadFile("../../deploy/examples/three-nodes.conf")))
	conf = strings.Replace(conf, "url tcp://127.0.0.1:80", `script "/bin/sh -c '! touch `+p.dir+`/keepmesh-written'"`+"\nuser root", 1)
	script.Check(os.WriteFile(p.dir+"/my own.conf", []byte(conf), 0o644))
	script.Check(os.Chmod(p.dir+"/my own.conf", 0o644))
	if lab.HasReadOnly() {
		p.enter("lb3 config push --yes --allow-loss --now 'my own.conf'", "version 3")
		p.enter("repair", `lb\d served\.`)
	} else {
		p.enter("lb3 config push --yes --allow-loss --now 'my own.conf'", "refuses to run")
	}
	script.Check(p.cmd.Process.Signal(syscall.SIGHUP))
	p.exitsCleanly(interrupted)
}

func TestDemoTellsRootWhatItsContainerLacks(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.Nftables)
	for _, dir := range []string{"../..", "/"} {
		cmd := exec.Command("setpriv", "--bounding-set=-sys_admin,-net_admin,-setfcap", "--inh-caps=-all", binary, "demo")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		advice := regexp.MustCompile(`SYS_ADMIN.*\n.*\n  docker run .* make demo\n.*\n  (.*)\n$`).FindSubmatch(out)
		if err == nil || advice == nil {
			t.Fatalf("got %v:\n%s", err, out)
		}
		cmd = exec.Command("sh", "-c", string(advice[1]))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+t.TempDir())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", advice[1], err, out)
		}
	}
}
