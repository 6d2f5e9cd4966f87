package repotest

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// root is the repository's root directory.
const root = "../.."

const module = "github.com/keepmesh/keepmesh/"

// rule lists what a directory may import from this repository, and the reason for the limit.
type rule struct {
	may []string // prefixes below the module; "stdlib" also forbids other modules
	why string
}

// rules is the architecture's import table. The longest matching prefix of a package's path
// applies. An empty list allows no package of this module.
var rules = map[string]rule{
	"cmd/keepmesh":                          {[]string{"cmd/keepmesh/internal", "daemon", "config"}, "the command line is thin: engines are reached through daemon"},
	"cmd/keepmesh/internal/demo":            {[]string{"daemon/client", "daemon/clock", "daemon/status", "daemon/termtext", "lab"}, "the demo runs the binary as a user would"},
	"cmd/keepmesh/internal/leave":           {[]string{"cmd/keepmesh/internal/export", "daemon", "config", "internal"}, "setting a host's files aside knows no command line"},
	"cmd/keepmesh/internal/takeover":        {[]string{"cmd/keepmesh/internal/export", "daemon", "config"}, "the switch between the two daemons knows no command line"},
	"config":                                {[]string{"netif/nlattr", "internal"}, "the file's structures must not leak into the engines, nor theirs into it"},
	"vrrp":                                  {[]string{"stdlib"}, "the protocol is pure: it runs in the simulator, in tests and in the daemon alike"},
	"reasoncode":                            {[]string{"stdlib"}, "reason codes are a layer below everything that produces or reads them"},
	"vrrp/packet":                           {[]string{"stdlib"}, "the codec is pure and fuzzed"},
	"vrrp/vrrptest":                         {[]string{"stdlib", "vrrp"}, "tests of other packages get real reports of the state machine from it"},
	"vrrp/wire":                             {[]string{"stdlib", "vrrp"}, "the datagrams of the peer link are a pure codec"},
	"vrrp/veto":                             {[]string{"stdlib", "vrrp"}, "the veto is a pure machine beside the Router"},
	"vrrp/lease":                            {[]string{"stdlib", "vrrp"}, "leases are a pure state machine, simulated with every kind of fault"},
	"vrrp/senders":                          {[]string{"stdlib", "vrrp"}, "the table of received adverts is pure"},
	"vrrp/timing":                           {[]string{"stdlib", "vrrp"}, "the choice of a lease's duration is pure"},
	"vrrp/pair":                             {[]string{"stdlib", "vrrp"}, "the polls of a pair are pure"},
	"vrrp/dispute":                          {[]string{"stdlib", "vrrp"}, "the choice between two holders is pure"},
	"vrrp/vacancy":                          {[]string{"stdlib", "vrrp"}, "the decision to take a free address is pure"},
	"vrrp/heir":                             {[]string{"stdlib", "vrrp"}, "the decision to claim a silent holder's lease is pure"},
	"vrrp/lanprobe":                         {[]string{"stdlib", "vrrp"}, "the probes of the LAN are a state machine that reaches the kernel only through its Host"},
	"vrrp/succession":                       {[]string{"stdlib", "vrrp"}, "the election after a resignation is pure"},
	"vrrp/outdated":                         {[]string{"stdlib", "vrrp"}, "the decision to yield because of an old configuration is pure"},
	"vrrp/speaker":                          {[]string{"vrrp"}, "plain VRRP I/O reaches the kernel's addresses and the mesh through interfaces"},
	"vrrp/meshspeaker":                      {[]string{"vrrp"}, "the mesh's part of the vrrp process learns of gossip and Raft only through its setters"},
	"consensus":                             {[]string{"mesh/link"}, "an engine imports no other engine; the shared port is all they have in common"},
	"mesh":                                  {[]string{"mesh/link"}, "an engine imports no other engine"},
	"mesh/tenure":                           {[]string{"stdlib"}, "the logic that picks a node's valid start is pure, and tested by random search"},
	"mesh/capability":                       {[]string{"stdlib"}, "the history of capabilities is a list of constants"},
	"mesh/link":                             {nil, "the shared port is below everything that uses it"},
	"lvs":                                   {[]string{"stdlib"}, "the planning is pure: the kernel and the checkers are given to it as events"},
	"lvs/ipvs":                              {[]string{"lvs", "netif/nlattr"}, "the kernel layer needs only the table types and the netlink encoding"},
	"checks":                                {nil, "an engine imports nothing of ours"},
	"netif/nlattr":                          {nil, "netlink attribute encoding is implemented once, below all its users"},
	"netif":                                 {nil, "the only code that changes the kernel's network state must stand alone"},
	"daemon":                                {[]string{"config", "vrrp", "consensus", "mesh", "lvs", "checks", "netif", "daemon", "internal"}, "composition knows everything below it, and not the lab"},
	"daemon/vrrpd/internal/defence":         {[]string{"stdlib", "vrrp", "internal/backoff"}, "the defence of an address is a pure machine, simulated against copies of itself"},
	"daemon/control/push":                   {[]string{"config", "consensus", "mesh", "netif", "internal", "daemon/client", "daemon/clock", "daemon/confmerge", "daemon/control/host", "daemon/control/lan", "daemon/core/fencedefault", "daemon/effects", "daemon/inforce", "daemon/ipc", "daemon/rollout", "daemon/status", "daemon/translate", "daemon/versions", "daemon/control/versionlog", "daemon/vrids"}, "a service knows the process by its Host alone, and no other service"},
	"daemon/control/cloud":                  {[]string{"daemon/core/mover", "config", "mesh", "daemon/control/host", "daemon/clock", "daemon/ipc", "daemon/restart", "daemon/script", "daemon/settings", "daemon/status", "internal/scriptoutput", "internal/xslices"}, "a service knows the process by its Host alone, and no other service"},
	"daemon/control/cloud/aws":              {[]string{"internal", "daemon/clock", "daemon/control/cloud/outbound", "daemon/control/cloud/provider"}, "a cloud client makes no decisions and does not know its callers"},
	"daemon/control/cloud/hetzner":          {[]string{"internal", "daemon/clock", "daemon/control/cloud/outbound", "daemon/control/cloud/provider"}, "a cloud client makes no decisions and does not know its callers"},
	"daemon/control/cloud/outbound":         {[]string{"internal", "daemon/clock", "daemon/control/cloud/provider"}, "outbound requests are the same for every provider"},
	"daemon/core/mover":                     {[]string{"stdlib", "daemon/control/cloud/provider"}, "the decision to move an address is pure, and tested by random search against a faulty provider"},
	"daemon/control/cloud/provider":         {[]string{"stdlib"}, "the provider interface does not know its callers"},
	"daemon/control/connections":            {[]string{"daemon/core/ledger", "mesh", "netif", "internal", "daemon/clock", "daemon/control/host", "daemon/ipc", "daemon/settings", "daemon/status"}, "a service knows the process by its Host alone, and no other service"},
	"daemon/control/connsync":               {[]string{"daemon/core/conntable", "lvs", "mesh", "netif", "internal", "daemon/clock", "daemon/control/host", "daemon/ipc", "daemon/settings", "daemon/status"}, "a service knows the process by its Host alone, and no other service"},
	"daemon/core/conntable":                 {[]string{"stdlib", "lvs"}, "the copy of the IPVS connections is pure, and tested by random search"},
	"daemon/core/incident":                  {[]string{"stdlib", "daemon/status", "internal/backoff", "internal/phrase"}, "the decision which alarms to announce is pure"},
	"daemon/control/alerting":               {[]string{"daemon/core/incident", "internal", "daemon/clock", "daemon/control/host", "daemon/preflight", "daemon/script", "daemon/status", "daemon/termtext"}, "a service knows the process by its Host alone, and no other service"},
	"daemon/core/fencedefault":              {[]string{"stdlib"}, "the decision to fence by default is pure"},
	"daemon/core/grace":                     {[]string{"stdlib"}, "the grace and the damping of checks are pure"},
	"daemon/core/ledger":                    {[]string{"stdlib"}, "the tracking of connections is pure, and tested by random search"},
	"daemon/control/host":                   {[]string{"config", "consensus", "mesh", "daemon/client", "daemon/facts", "daemon/restart", "daemon/inforce", "daemon/ipc", "daemon/script", "daemon/settings", "daemon/status", "daemon/control/diagnose", "daemon/core/override"}, "the interface that services use must not depend on the process itself"},
	"daemon/control/alarms":                 {[]string{"mesh", "internal", "daemon/ipc", "daemon/status"}, "alarms know no service"},
	"daemon/control/api":                    {[]string{"config", "consensus", "mesh", "internal", "daemon/client", "daemon/clock", "daemon/events", "daemon/ipc", "daemon/status", "daemon/versions", "daemon/control/versionlog", "daemon/control/host", "daemon/control/web", "daemon/control/diagnose"}, "the API knows the process through its Node, and no service"},
	"daemon/control/cluster":                {[]string{"config", "consensus", "mesh", "vrrp", "internal", "daemon/client", "daemon/clock", "daemon/events", "daemon/restart", "daemon/inforce", "daemon/ipc", "daemon/status", "daemon/versions", "daemon/control/versionlog", "daemon/control/alarms", "daemon/control/api", "daemon/control/host", "daemon/control/lan", "daemon/control/push"}, "membership knows the process through its Process and Hooks; api and push are for commands that run without a daemon"},
	"daemon/control/hostprobe":              {[]string{"daemon/status", "daemon/control/host"}, "it probes addresses, and knows no members"},
	"daemon/control/internal/director":      {[]string{"config", "consensus", "mesh", "lvs", "checks", "internal", "daemon/client", "daemon/clock", "daemon/core/lvsview", "daemon/core/reach", "daemon/failover", "daemon/ipc", "daemon/script", "daemon/settings", "daemon/status", "daemon/translate", "daemon/control/alarms", "daemon/control/balance", "daemon/control/cluster", "daemon/control/connsync", "daemon/control/diagnose", "daemon/control/host", "daemon/control/hostprobe", "daemon/control/mail", "daemon/control/notify"}, "load balancing knows the process by its Host and its settings"},
	"daemon/control/internal/inspection":    {[]string{"config", "internal", "daemon/facts", "daemon/ipc", "daemon/script", "daemon/settings", "daemon/status", "daemon/translate", "daemon/control/balance", "daemon/control/dbus", "daemon/control/dump", "daemon/control/host", "daemon/control/lan", "daemon/control/notify", "daemon/control/snmp", "daemon/control/track"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"daemon/control/internal/meshpreflight": {[]string{"mesh", "internal", "daemon/clock", "daemon/ipc", "daemon/preflight", "daemon/status", "daemon/control/balance", "daemon/control/cluster", "daemon/control/host", "daemon/control/lan", "daemon/control/lanmon"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"daemon/control/internal/notifications": {[]string{"vrrp/timing", "internal", "daemon/facts", "daemon/ipc", "daemon/script", "daemon/settings", "daemon/status", "daemon/control/host", "daemon/control/notify"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"daemon/control/internal/standalone":    {[]string{"config", "vrrp/lease", "netif", "internal", "daemon/client", "daemon/clock", "daemon/core/waiver", "daemon/inforce", "daemon/ipc", "daemon/status", "daemon/control/cloud/traffic", "daemon/control/cluster", "daemon/control/host", "daemon/control/lan"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"daemon/control/internal/tracking":      {[]string{"config", "checks/probe", "internal", "daemon/core/grace", "daemon/ipc", "daemon/script", "daemon/status", "daemon/control/alarms", "daemon/control/host", "daemon/control/notify", "daemon/control/track"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"daemon/control/internal/turn":          {[]string{"mesh", "daemon/client", "daemon/clock", "daemon/control/host"}, "turns need no Raft, no disk and no other service"},
	"daemon/control/lanmon":                 {[]string{"mesh", "netif", "internal", "daemon/clock", "daemon/ipc", "daemon/status", "daemon/control/host", "daemon/control/hostprobe", "daemon/control/lan"}, "a service knows the process through a narrow interface, and no other service"},
	"daemon/control/mtu":                    {[]string{"mesh", "internal", "daemon/clock", "daemon/status"}, "a service knows the process through a narrow interface, and no other service"},
	"daemon/control/peerstatus":             {[]string{"mesh", "internal", "daemon/ipc", "daemon/status", "daemon/control/host", "daemon/control/hostprobe", "daemon/control/lan", "daemon/control/lanmon", "daemon/control/snapshot"}, "it collects reports and probes hosts, and changes nothing"},
	"daemon/control/preemption":             {[]string{"mesh", "vrrp/outdated", "internal", "daemon/ipc", "daemon/control/host"}, "it decides from a snapshot and gossip, and knows no service"},
	"daemon/control/versionlog":             {[]string{"config", "consensus", "daemon/inforce", "daemon/versions"}, "it only reads and writes the store"},
	"daemon/control/snapshot":               {[]string{"internal", "daemon/ipc"}, "it only caches"},
	"daemon/control/spreader":               {[]string{"mesh", "internal", "daemon/client", "daemon/clock", "daemon/control/host", "daemon/ipc", "daemon/core/spread", "daemon/status"}, "a service knows the process by its Host alone, and no other service"},
	"daemon/core/lvsview":                   {[]string{"stdlib", "daemon/status", "internal/phrase"}, "the view of the virtual servers only combines the reports that it is given"},
	"daemon/core/override":                  {[]string{"stdlib"}, "the precedence of priority overrides is pure: the control process and the simulator use it"},
	"daemon/core/reach":                     {[]string{"stdlib", "internal"}, "the choice of a director is pure: the control process and the simulator's search use it"},
	"daemon/core/waiver":                    {[]string{"stdlib"}, "the life of standalone mode is pure: the control process and the simulator use it"},
	"daemon/core/spread":                    {[]string{"stdlib", "daemon/ipc"}, "the planner of pools is pure: the control process, status and the simulator use it"},
	"daemon/control/stall":                  {[]string{"daemon/core/stallhistory", "daemon/clock", "daemon/ipc", "daemon/status"}, "a service knows the process through a narrow interface, and no other service"},
	"daemon/core/stallhistory":              {[]string{"stdlib", "mesh/tenure"}, "the rules of the stall history are pure"},
	"daemon/control/syncgroups":             {[]string{"mesh", "internal", "daemon/ipc", "daemon/status", "daemon/versions", "daemon/control/versionlog", "daemon/control/host", "daemon/control/diagnose", "daemon/core/override"}, "a service knows the process through a narrow interface, and no other service"},
	"daemon/sim":                            {[]string{"vrrp", "netif", "daemon/settings", "daemon/core/override", "daemon/core/spread", "daemon/core/waiver", "daemon/core/gatedeadline"}, "the simulator runs the daemon's decision logic and simulates everything else"},
	"daemon/core/gatedeadline":              {[]string{"stdlib", "vrrp"}, "the deadline for holders to reply is pure logic, used by the vrrp process and the simulator"},
	"daemon/status":                         {[]string{"config", "vrrp", "internal", "daemon/ipc"}, "clients import the report types, so they depend on neither the diagnosis nor a process"},
	"daemon/control/diagnose":               {[]string{"config", "vrrp", "internal", "daemon/events", "daemon/ipc", "daemon/core/override", "daemon/core/spread", "daemon/status"}, "it only interprets the reports that it is given, and knows no service"},
	"daemon/script":                         {[]string{"internal"}, "all callers share one script executor"},
	"internal":                              {nil, "helpers that the public packages share are a layer below all of them"},
	"daemon/e2e":                            {[]string{"lab"}, "end-to-end tests run the built binary as a user would"},
	"lab":                                   {[]string{"lab"}, "the lab measures every daemon alike, so it must not share code with the daemon under test"},
	"lab/virtual":                           {[]string{"internal/sockets", "daemon/clock"}, "it replaces only the sockets and the boot clock"},
	"deploy":                                {[]string{"config"}, "the examples are loaded by a test"},
}

// shared are the packages that any part of the product may import, including the pure cores.
var shared = []string{"reasoncode", "daemon/termtext", "internal/backoff", "internal/logalarm", "internal/phrase", "internal/urlscheme"}

// ioHelpers use files, sockets, the clock or channels. Any part of the product may import them,
// unless its rule limits it to the standard library.
var ioHelpers = []string{"internal/aside", "internal/atomicfile", "internal/bell", "internal/safepath", "internal/sockets", "internal/stricttls", "internal/throttle"}

// foundations are the modules that the project is built on. The product must use each of them.
var foundations = []string{
	"github.com/hashicorp/memberlist", "github.com/hashicorp/raft", "github.com/vishvananda/netlink",
	"golang.org/x/net/ipv4", "github.com/moby/ipvs", "github.com/mdlayher/arp",
}

// engines never import each other.
var engines = []string{"vrrp", "lvs", "checks", "mesh", "consensus"}

func TestImportDirections(t *testing.T) {
	t.Chdir(root)
	out, err := exec.Command("go", "list", "-test", "-f",
		`{{if not .ForTest}}{{.ImportPath}} {{join .Imports ","}}{{end}}`, "./...").Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Fatalf("go list: %s", failed.Stderr)
	}
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	seen, used := map[string]bool{}, map[string]bool{}
	for line := range strings.Lines(string(out)) {
		path, imports, _ := strings.Cut(strings.TrimSpace(line), " ")
		pkg, ours := strings.CutPrefix(path, module)
		if !ours || strings.HasSuffix(pkg, ".test") {
			continue
		}
		name, r, ok := ruleFor(pkg)
		if !ok {
			t.Errorf("%s matches no rule; add its allowed imports to this table", pkg)
			continue
		}
		seen[name] = true
		for imp := range strings.SplitSeq(imports, ",") {
			used[imp] = true
			check(t, pkg, imp, name, r)
		}
	}
	for _, m := range foundations {
		if !used[m] {
			t.Errorf("nothing imports %s, which the project is built on", m)
		}
	}
	if len(seen) < 10 {
		t.Errorf("only %d rules matched a package: the table or the listing is wrong", len(seen))
	}
}

func ruleFor(pkg string) (string, rule, bool) {
	for p := pkg; p != ""; {
		if r, ok := rules[p]; ok {
			return p, r, true
		}
		cut := strings.LastIndexByte(p, '/')
		if cut < 0 {
			break
		}
		p = p[:cut]
	}
	return "", rule{}, false
}

func check(t *testing.T, pkg, imp, name string, r rule) {
	t.Helper()
	dep, ours := strings.CutPrefix(imp, module)
	if !ours {
		if contains(r.may, "stdlib") && strings.Contains(strings.SplitN(imp, "/", 2)[0], ".") {
			t.Errorf("%s imports %s: %s may import the standard library only, because %s", pkg, imp, name, r.why)
		}
		return
	}
	if slices.Contains(shared, dep) && !within(pkg, "lab") {
		return
	}
	if slices.Contains(ioHelpers, dep) && !within(pkg, "lab") && !contains(r.may, "stdlib") {
		return
	}
	if within(dep, name) && !forbidsItself(name) {
		return
	}
	for _, may := range r.may {
		if within(dep, may) {
			return
		}
	}
	t.Errorf("%s imports %s: not allowed for %s, because %s", pkg, dep, name, r.why)
}

// forbidsItself reports whether name is a pure engine, which must not import its own I/O
// subpackages.
func forbidsItself(name string) bool { return name == "vrrp" || name == "lvs" }

func within(pkg, prefix string) bool { return pkg == prefix || strings.HasPrefix(pkg, prefix+"/") }

func contains(list []string, x string) bool {
	for _, s := range list {
		if s == x {
			return true
		}
	}
	return false
}

// The table itself must not allow what the architecture forbids.
func TestEnginesImportNoOtherEngine(t *testing.T) {
	for _, engine := range engines {
		for _, may := range rules[engine].may {
			for _, other := range engines {
				if other != engine && within(may, other) && may != "mesh/link" {
					t.Errorf("the table lets %s import %s", engine, may)
				}
			}
		}
		for _, may := range rules[engine].may {
			if may == "config" || may == "daemon" {
				t.Errorf("the table lets the engine %s import %s", engine, may)
			}
		}
	}
}

// The rule "vrrp" allows every package below it, which is too much for these two cases.
func TestLayersBelowVRRP(t *testing.T) {
	t.Chdir(root)
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./vrrp/...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	plain := []string{"vrrp", "vrrp/packet", "vrrp/senders"}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		pkg := strings.TrimPrefix(paths[0], module)
		for _, path := range paths[1:] {
			dep, ours := strings.CutPrefix(path, module)
			switch {
			case !ours || !within(dep, "vrrp"):
			case pkg == "vrrp/speaker" && !slices.Contains(plain, dep):
				t.Errorf("%s depends on %s, which belongs behind speaker.Mesh", pkg, dep)
			case dep == "vrrp/speaker" && !within(pkg, "vrrp/meshspeaker"):
				t.Errorf("%s must be pure, but depends on %s", pkg, dep)
			}
		}
	}
}
