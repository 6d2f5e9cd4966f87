package config

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"
)

// ruling is the result of `keepalived -t` for a file: its exit code and its messages by line.
type ruling struct {
	code  int
	lines map[int]string
}

// killedCode is the exit code of a run that has exceeded its timeout.
const killedCode = 137

var reported = regexp.MustCompile(`^\((?:([^()]*): )?Line (\d+)\) (.*)$`)

// rulings returns keepalived's results for all *.conf files in dir, on a host with these
// interfaces. It runs keepalived only for the files without a recorded result, and kills a run
// that exceeds the timeout.
func rulings(t *testing.T, dir string, interfaces []string, timeout time.Duration) map[string]ruling {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.conf"))
	if err != nil {
		t.Fatal(err)
	}
	r := openRecord(t)
	all, ask, keys := map[string]ruling{}, []string{}, map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(file)
		keys[name] = recordKey(interfaces, string(text))
		if said, ok := r.answers[keys[name]]; ok {
			all[name] = parseRuling(t, said)
			continue
		}
		ask = append(ask, name)
	}
	if len(ask) > 0 {
		needKeepalived(t)
		for name, answer := range askRulings(t, dir, interfaces, ask, timeout) {
			all[name] = answer
			r.add(keys[name], answer.String())
		}
	}
	r.close(t)
	return all
}

// askRulings runs `keepalived -t` on files of a directory, in one namespace that has
// the interfaces.
func askRulings(t *testing.T, dir string, interfaces, names []string, timeout time.Duration) map[string]ruling {
	t.Helper()
	script := `cd "$1"; shift; ip link set lo up; n=0
for i in "$@"; do n=$((n+1)); ip link add "$i" type veth peer name "p$n" && ip link set "$i" up || exit 99; done
while read -r f; do timeout -s KILL ` + fmt.Sprint(timeout.Seconds()) + ` keepalived -t -f "$f" >"$f.said" 2>&1 </dev/null; echo $? >"$f.code"; done`
	cmd := exec.Command("unshare", append([]string{"-rn", "sh", "-c", script, "sh", dir}, interfaces...)...)
	cmd.Stdin = strings.NewReader(strings.Join(names, "\n") + "\n")
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("%v: %s", err, out)
	}
	all := map[string]ruling{}
	for _, name := range names {
		code, err := os.ReadFile(filepath.Join(dir, name+".code"))
		if err != nil {
			t.Fatalf("keepalived produced no result: %v: %s", err, out)
		}
		said, err := os.ReadFile(filepath.Join(dir, name+".said"))
		if err != nil {
			t.Fatal(err)
		}
		r := ruling{lines: map[int]string{}}
		if r.code, err = strconv.Atoi(strings.TrimSpace(string(code))); err != nil {
			t.Fatal(err)
		}
		for line := range bytes.SplitSeq(said, []byte("\n")) {
			m := reported.FindSubmatch(line)
			if m == nil || len(m[1]) > 0 && filepath.Base(string(m[1])) != name {
				continue
			}
			if n, err := strconv.Atoi(string(m[2])); err == nil && r.lines[n] == "" {
				r.lines[n] = string(m[3])
			}
		}
		all[name] = r
	}
	return all
}

// String returns the recorded form: the exit code, then each line number and message.
func (r ruling) String() string {
	fields := []string{strconv.Itoa(r.code)}
	for _, n := range slices.Sorted(maps.Keys(r.lines)) {
		fields = append(fields, strconv.Itoa(n)+" "+strings.Map(func(c rune) rune {
			if c == utf8.RuneError || !unicode.IsPrint(c) {
				return '?'
			}
			return c
		}, r.lines[n]))
	}
	return strings.Join(fields, "\t")
}

func parseRuling(t *testing.T, text string) ruling {
	t.Helper()
	fields := strings.Split(text, "\t")
	code, err := strconv.Atoi(fields[0])
	if err != nil {
		t.Fatal(err)
	}
	r := ruling{code: code, lines: map[int]string{}}
	for _, f := range fields[1:] {
		number, said, _ := strings.Cut(f, " ")
		n, err := strconv.Atoi(number)
		if err != nil {
			t.Fatal(err)
		}
		r.lines[n] = said
	}
	return r
}

// class maps an exit code of -t to "clean", "problems" or "refused".
func class(code int) string {
	switch code {
	case 0:
		return "clean"
	case 5, 6:
		return "problems"
	case 2, 4:
		return "refused"
	}
	return fmt.Sprintf("crash (%d)", code)
}

// differences compares a ruling with keepmesh's problems: the class of the verdict, and each line
// that keepalived reported. The result is empty if both agree.
func (r ruling) differences(problems []Problem) string {
	var b strings.Builder
	if strings.HasPrefix(class(r.code), "crash") {
		return ""
	}
	ours := KeepalivedCode(problems)
	if class(ours) != class(r.code) {
		fmt.Fprintf(&b, "  class: keepalived %d, ours %d\n", r.code, ours)
	}
	var lines []int
	for n := range r.lines {
		if !slices.ContainsFunc(problems, func(p Problem) bool { return int(p.Pos.Line) == n && (p.Severity > Note || p.Code == General) }) {
			lines = append(lines, n)
		}
	}
	slices.Sort(lines)
	for _, n := range lines {
		fmt.Fprintf(&b, "  line %d: %s\n", n, r.lines[n])
	}
	return b.String()
}

// TestDirectoryAgreesWithKeepalived compares keepmesh's and keepalived's verdicts on the files in
// the directory KEEPMESH_COMPARE.
func TestDirectoryAgreesWithKeepalived(t *testing.T) {
	dir := os.Getenv("KEEPMESH_COMPARE")
	if dir == "" {
		t.Log("KEEPMESH_COMPARE=DIR compares all of its files with keepalived -t")
		return
	}
	compare(t, dir, nil)
}

var benchInterfaces = []string{"eth0", "eth1", "eth2", "ens33", "ens34", "ens192", "ens160", "enp0s3", "enp0s8", "bond0", "p2p1", "em1"}

var fileNumber = regexp.MustCompile(`-\d+\.conf$`)

// compare reports each file in dir on which keepmesh and keepalived disagree, unless known has its
// name, with or without the trailing number.
func compare(t *testing.T, dir string, known map[string]string) {
	t.Helper()
	opt := Machine()
	opt.Interfaces = func() ([]string, error) { return append([]string{"lo"}, benchInterfaces...), nil }
	opt.Resolve = func(host string) bool { return host == "localhost" } // in a namespace without a network
	all := rulings(t, dir, benchInterfaces, 5*time.Second)              // keepalived hangs on a few inputs
	var names []string
	for name := range all {
		names = append(names, name)
	}
	slices.Sort(names)
	bad := 0
	for _, name := range names {
		_, problems := Load(File(filepath.Join(dir, name)), opt)
		r := all[name]
		if r.code == killedCode {
			continue
		}
		if raw, err := os.ReadFile(filepath.Join(dir, name)); err == nil && !bytes.HasSuffix(raw, []byte("\n")) {
			// keepalived counts a last line without a newline as the previous line, or as the first
			// line of its next pass.
			last := bytes.Count(raw, []byte("\n"))
			delete(r.lines, last)
			delete(r.lines, 1)
		}
		text := r.differences(problems)
		if known[fileNumber.ReplaceAllString(name, "")] != "" {
			continue
		}
		if reason := known[name]; reason != "" {
			if text == "" {
				t.Errorf("%s now agrees, but is still listed as different: %s", name, reason)
			}
			continue
		}
		if text != "" {
			bad++
			t.Errorf("%s\n%s", name, text)
		}
	}
	t.Logf("%d of %d files differ", bad, len(names))
}
