package takeover

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

const (
	vendorUnit   = "/usr/lib/systemd/system/" + KeepalivedUnit
	vendorText   = "[Unit]\nConditionHost=lb*\n[Service]\nRestart=always\nEnvironmentFile=/etc/default/keepalived\nExecStart=/usr/sbin/keepalived $ARGS\nExecReload=/bin/kill -HUP $MAINPID\n"
	overrideFile = operatorUnit + ".d/override.conf"
)

// host is a fake systemd whose unit files are in a temporary directory.
type host struct {
	takeover
	output  strings.Builder
	running string            // the daemon: keepalived, keepmesh or none
	broken  string            // the daemon that fails when it begins to serve
	unready bool              // keepmesh fails already in its trial
	stops   int               // how often a running daemon was stopped
	health  map[string]health // by daemon
	verdict string            // the objection of keepalived -t
	usage   map[string]string // what keepalived prints for --help and --version, if it is not the usual
	rescue  []string          // the arguments of the systemctl that would run after a kill
}

func newHost(t *testing.T, override string) *host {
	t.Helper()
	h := &host{}
	h.takeover = takeover{
		out: &h.output, root: t.TempDir(), binary: packagedBinary, command: h.handle,
		inspect:      func(string, string, config.Release) []config.Problem { return nil },
		pushed:       func() (pushedVersion, error) { return pushedVersion{}, nil },
		parseOptions: parseFileOption,
		divergences:  func(string, string) []config.Problem { return nil },
		after:        func(string) error { return nil },
		observe:      func(string, *config.Config) (health, error) { return h.health[h.running], nil },
		ifKilled: func(args ...string) (func(), error) {
			h.rescue = args
			return func() { h.rescue = nil }, nil
		},
	}
	for name, text := range map[string]string{
		vendorUnit: vendorText, overrideFile: override, "/usr/sbin/keepalived": "", "/var/lib/dpkg/status": "",
		"/etc/default/keepalived": "ARGS=-D", config.DefaultFile: "global_defs {\n}\n", "/run/systemd/system/booted": "",
	} {
		h.put(name, hostFile{text: text, mode: phrase.Either[fs.FileMode](strings.Contains(name, "bin"), 0o755, 0o644)})
	}
	h.put(bootLink, hostFile{link: vendorUnit})
	h.start("keepalived")
	return h
}

// parseFileOption accepts the few options of keepalived that these tests use.
func parseFileOption(args []string) (*Options, error) {
	options := &Options{}
	flags := pflag.NewFlagSet("keepalived", pflag.ContinueOnError)
	flags.StringVarP(&options.Node.ConfigFile, "use-file", "f", config.DefaultFile, "")
	flags.BoolP("log-detail", "D", false, "")
	flags.BoolP("dont-fork", "n", false, "")
	flags.BoolP("snmp", "x", false, "")
	err := flags.Parse(args)
	options.NamesFile = flags.Changed("use-file")
	return options, err
}

func (h *host) put(name string, file hostFile) {
	if err := h.write(hostFiles{{name, file}}); err != nil {
		panic(err)
	}
}

func (h *host) start(daemon string) {
	h.running = daemon
	h.put("/proc/42/exe", hostFile{link: "/usr/bin/" + daemon})
}

func (h *host) handle(program string, args ...string) (string, error) {
	switch {
	case program == "update-alternatives":
		h.put(policyFile, hostFile{})
		h.put(policyAlternative, hostFile{})
		return "", nil
	case args[0] == "--config-test" && h.verdict != "":
		return h.verdict, errors.New("exit status 5")
	case h.usage[args[0]] != "":
		return h.usage[args[0]], nil
	case program != "systemctl":
		return "Keepalived v2.3.3 (03/30,2025)", nil
	case args[0] == "show" && strings.Contains(args[1], "StatusText") && !h.unready:
		return "StatusText=" + launch.Waits + "42", nil
	}
	hasAlias := h.exists(aliasLink) || h.exists(localAliasLink)
	isAboutTheUnit := slices.Contains(args, KeepalivedUnit) || (hasAlias && slices.Contains(args, KeepmeshUnit))
	switch {
	case args[0] == "is-active" && (!isAboutTheUnit || h.running == ""):
		return "", errors.New("exit status 3")
	case !isAboutTheUnit:
	case args[0] == "show":
		return h.property(strings.TrimPrefix(args[1], "--property=")), nil
	case args[0] == "stop" && h.running != "":
		if len(h.rescue) == 0 || h.rescue[0] != "start" {
			return "a kill would now leave no daemon", errors.New("unprotected")
		}
		h.running = ""
		h.stops++
	case args[0] == "start":
		daemon := phrase.Either(h.hasDropIn(), "keepmesh", "keepalived")
		if daemon == h.broken {
			return "Job failed.", errors.New("exit status 1")
		}
		h.start(daemon)
	}
	return "", nil
}

func (h *host) property(name string) string {
	fragments := []string{operatorUnit, unitCopy, localUnitCopy, vendorUnit, ""}
	return map[string]string{
		"Id": KeepalivedUnit, "MainPID": "42", "ActiveState": phrase.Either(h.running == "", "inactive", "active"),
		"FragmentPath": fragments[slices.IndexFunc(fragments, h.exists)], "DropInPaths": overrideFile,
		"TasksMax": "16", "CapabilityBoundingSet": "cap_net_admin cap_bpf cap_ipc_lock",
	}[name]
}

// files returns all files of the host, except those of processes.
func (h *host) files() map[string]hostFile {
	all := map[string]hostFile{}
	_ = filepath.WalkDir(h.root, func(path string, d fs.DirEntry, _ error) error {
		if name := strings.TrimPrefix(path, h.root); !d.IsDir() && !strings.HasPrefix(name, "/proc/") {
			all[name] = h.read(name)
		}
		return nil
	})
	return all
}

func (h *host) expectFiles(t *testing.T, want map[string]hostFile) {
	t.Helper()
	if diff := cmp.Diff(want, h.files(), cmp.AllowUnexported(hostFile{})); diff != "" {
		t.Errorf("the files differ (-want +got):\n%s", diff)
	}
}

// expect checks the result of a step. The files of takeover must exist exactly while keepmesh runs.
func (h *host) expect(t *testing.T, err error, problem, running string, stops int) {
	t.Helper()
	if (err == nil) != (problem == "") || err != nil && !strings.Contains(err.Error(), problem) {
		t.Errorf("got the error %v, want %q", err, problem)
	}
	if h.running != running || h.stops != stops {
		t.Errorf("%q runs after %d stops, want %q after %d", h.running, h.stops, running, stops)
	}
	for _, name := range []string{unitCopy, defaultsFile, commandsFile, aliasLink, optionsCopy, policyFile} {
		if got, want := h.exists(name), running == "keepmesh"; running != "" && got != want {
			t.Errorf("%s exists: %t, want %t", name, got, want)
		}
	}
}
