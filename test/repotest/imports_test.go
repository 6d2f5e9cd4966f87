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
// applies. An empty list allows no package of this module. The word "stdlib" marks a pure core.
var rules = map[string]rule{
	"checks":                             {[]string{"stdlib", "checks/internal"}, "the scheduling of checks is pure, and an engine imports no other engine"},
	"checks/bfd":                         {[]string{"stdlib"}, "a BFD session is a pure state machine"},
	"checks/bfd/udp":                     {[]string{"checks/bfd"}, "the sockets of BFD know only its sessions"},
	"checks/grace":                       {[]string{"stdlib"}, "the grace and the damping of checks are pure"},
	"checks/internal/due":                {[]string{"stdlib"}, "the queue of due checks is pure"},
	"checks/probe":                       {[]string{"checks"}, "a probe knows no scheduling across the cluster"},
	"checks/share":                       {[]string{"stdlib"}, "the verdicts of shared checks are pure"},
	"cmd/keepmesh":                       {[]string{"cmd/keepmesh/internal", "config", "daemon", "internal"}, "the command line is thin: it reaches the engines through the features"},
	"cmd/keepmesh/internal/demo":         {[]string{"daemon/client", "daemon/status", "internal/util/clock", "internal/util/termtext", "lab"}, "the demo runs the binary as a user would"},
	"cmd/keepmesh/internal/genhash":      {[]string{"checks/probe"}, "it hashes what the HTTP check fetches"},
	"cmd/keepmesh/internal/leave":        {[]string{"cmd/keepmesh/internal/export", "config", "daemon", "internal/cluster", "internal/process/guardian/launch", "internal/push/configstore", "internal/util"}, "setting a host's files aside knows no command line"},
	"cmd/keepmesh/internal/takeover":     {[]string{"cmd/keepmesh/internal/export", "config", "daemon", "internal/dump", "internal/process/guardian/launch", "internal/push/configstore", "internal/push/effects", "internal/util"}, "the switch between the two daemons knows no command line"},
	"config":                             {[]string{"internal/util"}, "the file's structures must not leak into the engines, nor theirs into it"},
	"consensus":                          {[]string{"mesh/link"}, "an engine imports no other engine; the shared port is all they have in common"},
	"daemon":                             {[]string{"config", "internal/fencing/veto", "internal/util", "mesh/capability", "vrrp"}, "the client and its types know no feature and no process"},
	"daemon/status":                      {[]string{"config", "daemon/ipc", "internal/fencing/lease", "internal/fencing/timing", "internal/fencing/veto", "internal/util", "vrrp"}, "clients import the report types, so they depend on neither the diagnosis nor a process"},
	"deploy":                             {[]string{"config"}, "the examples are loaded by a test"},
	"internal/api":                       {[]string{"config", "consensus", "daemon/client", "daemon/events", "daemon/ipc", "daemon/status", "daemon/versions", "internal/api/web", "internal/diagnose", "internal/push/versionlog", "internal/service/host", "internal/util", "mesh"}, "the API knows the process through its Node, and no service"},
	"internal/cloud":                     {[]string{"config", "daemon/ipc", "daemon/status", "internal/cloud/reassign", "internal/restart", "internal/script", "internal/service/host", "internal/settings", "internal/util", "mesh"}, "a service knows the process by its Host alone, and no other service"},
	"internal/cloud/aws":                 {[]string{"internal/cloud/outbound", "internal/cloud/provider", "internal/util"}, "a cloud client makes no decisions and does not know its callers"},
	"internal/cloud/hetzner":             {[]string{"internal/cloud/outbound", "internal/cloud/provider", "internal/util"}, "a cloud client makes no decisions and does not know its callers"},
	"internal/cloud/outbound":            {[]string{"internal/cloud/provider", "internal/util"}, "outbound requests are the same for every provider"},
	"internal/cloud/provider":            {[]string{"stdlib"}, "the provider interface does not know its callers"},
	"internal/cloud/reassign":            {[]string{"stdlib", "internal/cloud/provider"}, "the decision to move an address is pure, and tested by random search against a faulty provider"},
	"internal/cluster":                   {[]string{"config", "consensus", "daemon/client", "daemon/events", "daemon/ipc", "daemon/status", "daemon/versions", "internal/api", "internal/fencing/fencedefault", "internal/fencing/lease", "internal/fencing/timing", "internal/lan", "internal/push", "internal/push/configstore", "internal/push/versionlog", "internal/restart", "internal/service/alarms", "internal/service/host", "internal/util", "mesh", "vrrp"}, "membership knows the process through its Process and Hooks; api and push are for commands that run without a daemon"},
	"internal/cluster/clonecheck":        {[]string{"stdlib"}, "the logic that picks a node's valid start is pure, and tested by random search"},
	"internal/cluster/peerstatus":        {[]string{"daemon/ipc", "daemon/status", "internal/lan", "internal/lan/hostprobe", "internal/lan/lanmon", "internal/service/host", "internal/service/snapshot", "internal/util", "mesh"}, "it collects reports and probes hosts, and changes nothing"},
	"internal/cluster/standalone":        {[]string{"config", "daemon/client", "daemon/ipc", "daemon/status", "internal/cloud/traffic", "internal/cluster", "internal/cluster/standalone/waiver", "internal/fencing/lease", "internal/lan", "internal/push/configstore", "internal/service/host", "internal/util", "netif"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"internal/cluster/standalone/waiver": {[]string{"stdlib"}, "the life of standalone mode is pure: the control process and the simulator use it"},
	"internal/cluster/syncgroups":        {[]string{"daemon/ipc", "daemon/status", "daemon/versions", "internal/diagnose", "internal/override", "internal/push/versionlog", "internal/service/host", "internal/util", "mesh"}, "a service knows the process through a narrow interface, and no other service"},
	"internal/connreset":                 {[]string{"daemon/ipc", "daemon/status", "internal/connreset/connlist", "internal/service/host", "internal/settings", "internal/util", "mesh", "netif"}, "a service knows the process by its Host alone, and no other service"},
	"internal/connreset/connlist":        {[]string{"stdlib"}, "the tracking of connections is pure, and tested by random search"},
	"internal/connsync":                  {[]string{"daemon/ipc", "daemon/status", "internal/connsync/conntable", "internal/service/host", "internal/settings", "internal/util", "lvs", "mesh", "netif"}, "a service knows the process by its Host alone, and no other service"},
	"internal/connsync/conntable":        {[]string{"stdlib", "lvs"}, "the copy of the IPVS connections is pure, and tested by random search"},
	"internal/diagnose":                  {[]string{"config", "daemon/events", "daemon/ipc", "daemon/status", "internal/fencing/lease", "internal/fencing/majority", "internal/fencing/timing", "internal/fencing/veto", "internal/override", "internal/spread", "internal/util", "mesh/capability", "vrrp"}, "it only interprets the reports that it is given, and knows no service"},
	"internal/director":                  {[]string{"checks", "config", "consensus", "daemon/client", "daemon/failover", "daemon/ipc", "daemon/status", "internal/cluster", "internal/connsync", "internal/diagnose", "internal/director/balance", "internal/director/ranking", "internal/lan/hostprobe", "internal/notify", "internal/notify/mail", "internal/script", "internal/service/alarms", "internal/service/host", "internal/settings", "internal/settings/translate", "internal/util", "lvs", "mesh"}, "load balancing knows the process by its Host and its settings"},
	"internal/director/balance":          {[]string{"checks", "config", "daemon/status", "internal/director/ranking", "internal/dump", "internal/notify", "internal/restart", "internal/script", "internal/settings/facts", "internal/settings/translate", "internal/track", "internal/util", "lvs", "netif"}, "the local director knows no cluster"},
	"internal/director/ranking":          {[]string{"stdlib", "internal/util"}, "the choice of a director is pure: the control process and the simulator's search use it"},
	"internal/dump":                      {[]string{"config", "daemon/ipc", "internal/util", "vrrp/packet"}, "it only formats what it is given"},
	"internal/fencing":                   {[]string{"vrrp"}, "the mesh's part of the vrrp process learns of gossip and Raft only through its setters"},
	"internal/fencing/election":          {[]string{"stdlib", "internal/fencing", "vrrp"}, "the election after a resignation is pure"},
	"internal/fencing/fencedefault":      {[]string{"stdlib", "internal/fencing/majority"}, "the decision to fence by default is pure"},
	"internal/fencing/gatedeadline":      {[]string{"stdlib", "internal/fencing", "vrrp"}, "the deadline for holders to reply is pure logic, used by the vrrp process and the simulator"},
	"internal/fencing/lanprobe":          {[]string{"stdlib", "internal/fencing", "vrrp"}, "the probes of the LAN are a state machine that reaches the kernel only through its Host"},
	"internal/fencing/lease":             {[]string{"stdlib", "internal/fencing", "vrrp"}, "leases are a pure state machine, simulated with every kind of fault"},
	"internal/fencing/majority":          {[]string{"stdlib"}, "the count of votes after a failure is pure"},
	"internal/fencing/noholder":          {[]string{"stdlib", "internal/fencing", "vrrp"}, "the decision to take a free address is pure"},
	"internal/fencing/outdated":          {[]string{"stdlib", "internal/fencing", "vrrp"}, "the decision to yield because of an old configuration is pure"},
	"internal/fencing/pair":              {[]string{"stdlib", "internal/fencing", "vrrp"}, "the polls of a pair are pure"},
	"internal/fencing/silentholder":      {[]string{"stdlib", "internal/fencing", "vrrp"}, "the decision to claim a silent holder's lease is pure"},
	"internal/fencing/timing":            {[]string{"stdlib", "internal/fencing", "vrrp"}, "the choice of a lease's duration is pure"},
	"internal/fencing/twoholders":        {[]string{"stdlib", "internal/fencing", "vrrp"}, "the choice between two holders is pure"},
	"internal/fencing/veto":              {[]string{"stdlib", "internal/fencing", "vrrp"}, "the veto is a pure machine beside the Router"},
	"internal/fencing/wire":              {[]string{"stdlib", "internal/fencing", "vrrp"}, "the datagrams of the peer link are a pure codec"},
	"internal/lan":                       {[]string{"config", "daemon/ipc", "internal/util", "netif"}, "the probes know the process by its Host, and no other service"},
	"internal/lan/hostprobe":             {[]string{"daemon/status", "internal/service/host"}, "it probes addresses, and knows no members"},
	"internal/lan/lanmon":                {[]string{"daemon/ipc", "daemon/status", "internal/lan", "internal/lan/hostprobe", "internal/service/host", "internal/util", "mesh", "netif"}, "a service knows the process through a narrow interface, and no other service"},
	"internal/lan/mtu":                   {[]string{"daemon/status", "internal/util", "mesh"}, "a service knows the process through a narrow interface, and no other service"},
	"internal/monitor":                   {nil, "it has only a package comment; each package below it needs its own rule"},
	"internal/monitor/agentx":            {[]string{"internal/util"}, "the AgentX protocol knows no MIB"},
	"internal/monitor/alerting":          {[]string{"daemon/preflight", "daemon/status", "internal/monitor/incident", "internal/script", "internal/service/host", "internal/util"}, "a service knows the process by its Host alone, and no other service"},
	"internal/monitor/dbus":              {[]string{"daemon/ipc", "internal/settings"}, "it only presents what it is given"},
	"internal/monitor/incident":          {[]string{"stdlib", "daemon/status", "internal/util/backoff", "internal/util/phrase"}, "the decision which alarms to announce is pure"},
	"internal/monitor/inspection":        {[]string{"config", "daemon/ipc", "daemon/status", "internal/director/balance", "internal/dump", "internal/lan", "internal/monitor/dbus", "internal/monitor/snmp", "internal/notify", "internal/script", "internal/service/host", "internal/settings", "internal/settings/facts", "internal/settings/translate", "internal/track", "internal/util"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"internal/monitor/metrics":           {[]string{"daemon/ipc", "daemon/status", "internal/notify/mail"}, "it only presents the status"},
	"internal/monitor/snmp":              {[]string{"config", "daemon/ipc", "internal/dump", "internal/monitor/agentx", "internal/notify", "internal/settings", "internal/util", "lvs/ipvs", "netif", "vrrp"}, "it only presents what it is given"},
	"internal/moves":                     {[]string{"daemon/events", "daemon/ipc", "daemon/status", "internal/diagnose", "internal/service/host", "internal/util", "mesh"}, "a service knows the process through a narrow interface, and no other service"},
	"internal/notify":                    {[]string{"daemon/ipc", "daemon/status", "internal/fencing/lease", "internal/fencing/timing", "internal/restart", "internal/script", "internal/service/host", "internal/settings", "internal/settings/facts", "internal/util", "vrrp"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"internal/operator":                  {[]string{"config", "daemon/client", "daemon/failover", "daemon/ipc", "daemon/status", "internal/fencing/timing", "internal/lan", "internal/override", "internal/service/host", "internal/util", "mesh", "netif", "vrrp"}, "a service knows the process by its Host alone, and no other service"},
	"internal/operator/meshpreflight":    {[]string{"daemon/ipc", "daemon/preflight", "daemon/status", "internal/cluster", "internal/director/balance", "internal/lan", "internal/lan/lanmon", "internal/service/host", "internal/util", "mesh", "netif"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"internal/operator/turn":             {[]string{"daemon/client", "internal/service/host", "internal/util/clock", "mesh"}, "turns need no Raft, no disk and no other service"},
	"internal/override":                  {[]string{"stdlib"}, "the precedence of priority overrides is pure: the control process and the simulator use it"},
	"internal/process":                   {[]string{"checks", "config", "consensus", "daemon", "internal", "lvs", "mesh", "netif", "vrrp"}, "the processes compose everything below them, and do not know the lab"},
	"internal/process/vrrpd/defence":     {[]string{"stdlib", "internal/fencing/lanprobe", "internal/util/backoff", "vrrp"}, "the defence of an address is a pure machine, simulated against copies of itself"},
	"internal/push":                      {[]string{"config", "consensus", "daemon/client", "daemon/ipc", "daemon/status", "daemon/versions", "daemon/vrids", "internal/fencing/fencedefault", "internal/lan", "internal/push/configstore", "internal/push/confmerge", "internal/push/effects", "internal/push/fencefacts", "internal/push/rollout", "internal/push/versionlog", "internal/service/host", "internal/settings/translate", "internal/util", "mesh", "netif"}, "a service knows the process by its Host alone, and no other service"},
	"internal/push/configstore":          {[]string{"config", "daemon/versions", "internal/util"}, "a node's record of its configuration knows no cluster"},
	"internal/push/confmerge":            {[]string{"config"}, "the merge works on text alone"},
	"internal/push/effects":              {[]string{"stdlib", "config", "daemon/versions", "internal/util/xslices", "vrrp"}, "the prediction of a push is pure"},
	"internal/push/fencefacts":           {[]string{"config", "internal/fencing/fencedefault", "internal/util", "netif", "vrrp"}, "it describes one host, also before that has joined a cluster"},
	"internal/push/preemption":           {[]string{"daemon/ipc", "internal/fencing/outdated", "internal/service/host", "internal/util", "mesh"}, "it decides from a snapshot and gossip, and knows no service"},
	"internal/push/rollout":              {[]string{"stdlib", "daemon/ipc", "daemon/versions"}, "the course of a push is pure, and simulated with faults"},
	"internal/push/versionlog":           {[]string{"config", "consensus", "daemon/versions", "internal/push/configstore"}, "it only reads and writes the store"},
	"internal/restart":                   {[]string{"checks", "config", "daemon/ipc", "daemon/versions", "internal/fencing", "internal/settings/facts", "lvs", "mesh/capability", "netif", "vrrp"}, "the state that a restart hands over knows no process"},
	"internal/script":                    {[]string{"internal/util"}, "all callers share one script executor"},
	"internal/service":                   {nil, "it has only a package comment; each package below it needs its own rule"},
	"internal/service/alarms":            {[]string{"daemon/ipc", "daemon/status", "internal/util", "mesh"}, "alarms know no service"},
	"internal/service/host":              {[]string{"config", "consensus", "daemon/client", "daemon/ipc", "daemon/status", "daemon/versions", "internal/diagnose", "internal/override", "internal/push/configstore", "internal/restart", "internal/script", "internal/settings", "internal/settings/facts", "mesh"}, "the interface that services use must not depend on the process itself"},
	"internal/service/hosttest":          {[]string{"consensus", "internal/util"}, "it stands in for the process in the tests of services"},
	"internal/service/snapshot":          {[]string{"daemon/ipc", "internal/util"}, "it only caches"},
	"internal/settings":                  {[]string{"checks/grace", "config", "daemon/versions", "internal/fencing", "internal/script", "internal/util", "netif", "vrrp"}, "the settings are plain data, which all three processes read"},
	"internal/settings/facts":            {[]string{"config", "internal/util"}, "it only looks at the host"},
	"internal/settings/translate":        {[]string{"checks", "config", "internal/fencing/lease", "internal/fencing/timing", "internal/settings", "internal/spread", "lvs", "netif", "vrrp"}, "it turns the configuration into the settings of the engines"},
	"internal/sim":                       {[]string{"internal/cluster/standalone/waiver", "internal/fencing", "internal/fencing/gatedeadline", "internal/override", "internal/settings", "internal/spread", "netif", "vrrp"}, "the simulator runs the daemon's decision logic and simulates everything else"},
	"internal/sim/whatif":                {[]string{"config", "daemon/ipc", "daemon/status", "internal/fencing/lease", "internal/fencing/timing", "internal/override", "internal/settings/translate", "internal/sim", "internal/util", "mesh/capability", "vrrp"}, "it turns a configuration and a status into a simulation"},
	"internal/spread":                    {[]string{"stdlib", "daemon/ipc"}, "the planner of pools is pure: the control process, status and the simulator use it"},
	"internal/spreader":                  {[]string{"daemon/client", "daemon/ipc", "daemon/status", "internal/service/host", "internal/spread", "internal/util", "mesh"}, "a service knows the process by its Host alone, and no other service"},
	"internal/stall":                     {[]string{"daemon/ipc", "daemon/status", "internal/stall/stallhistory", "internal/util"}, "a service knows the process through a narrow interface, and no other service"},
	"internal/stall/stallhistory":        {[]string{"stdlib", "internal/cluster/clonecheck"}, "the rules of the stall history are pure"},
	"internal/track":                     {[]string{"checks", "checks/grace", "checks/probe", "config", "daemon/ipc", "daemon/status", "internal/notify", "internal/restart", "internal/script", "internal/service/alarms", "internal/service/host", "internal/settings", "internal/util"}, "a service knows the process through a narrow interface, and other services through its settings"},
	"internal/util":                      {nil, "helpers that the public packages share are a layer below all of them"},
	"internal/util/nlattr":               {nil, "netlink attribute encoding is implemented once, below all its users"},
	"lab":                                {[]string{"lab"}, "the lab measures every daemon alike, so it must not share code with the daemon under test"},
	"lab/virtual":                        {[]string{"internal/util/clock", "internal/util/sockets"}, "it replaces only the sockets and the boot clock"},
	"lvs":                                {[]string{"stdlib"}, "the planning is pure: the kernel and the checkers are given to it as events"},
	"lvs/ipvs":                           {[]string{"internal/util/nlattr", "lvs"}, "the kernel layer needs only the table types and the netlink encoding"},
	"mesh":                               {[]string{"mesh/link"}, "an engine imports no other engine"},
	"mesh/capability":                    {[]string{"stdlib"}, "the history of capabilities is a list of constants"},
	"mesh/link":                          {nil, "the shared port is below everything that uses it"},
	"netif":                              {[]string{"internal/util/nlattr", "internal/util/sockfilter"}, "the only code that changes the kernel's network state must stand alone"},
	"netif/plan":                         {[]string{"stdlib", "netif"}, "the model of the kernel's addresses is pure"},
	"reasoncode":                         {[]string{"stdlib"}, "reason codes are a layer below everything that produces or reads them"},
	"test":                               {nil, "it has only a package comment; each package below it needs its own rule"},
	"test/e2e":                           {[]string{"lab"}, "end-to-end tests run the built binary as a user would"},
	"test/repotest":                      {nil, "it reads the repository, and links none of it"},
	"vrrp":                               {[]string{"stdlib"}, "the protocol is pure: it runs in the simulator, in tests and in the daemon alike"},
	"vrrp/packet":                        {[]string{"stdlib"}, "the codec is pure and fuzzed"},
	"vrrp/senders":                       {[]string{"stdlib", "vrrp"}, "the table of received adverts is pure"},
	"vrrp/speaker":                       {[]string{"vrrp"}, "plain VRRP I/O reaches the kernel's addresses and the mesh through interfaces"},
	"vrrp/vrrptest":                      {[]string{"stdlib", "vrrp"}, "tests of other packages get real reports of the state machine from it"},
}

// shared are the packages that any part of the product may import, including the pure cores.
var shared = []string{"reasoncode", "internal/util/termtext", "internal/util/backoff", "internal/util/logalarm", "internal/util/phrase", "internal/util/urlscheme"}

// ioHelpers use files, sockets, the clock or channels. Any part of the product may import them,
// unless its rule limits it to the standard library.
var ioHelpers = []string{"internal/util/setaside", "internal/util/atomicfile", "internal/util/wakeup", "internal/util/safepath", "internal/util/sockets", "internal/util/stricttls", "internal/util/throttle"}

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
func forbidsItself(name string) bool { return name == "vrrp" || name == "lvs" || name == "checks" }

func within(pkg, prefix string) bool { return pkg == prefix || strings.HasPrefix(pkg, prefix+"/") }

func contains(list []string, x string) bool {
	return slices.Contains(list, x)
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

// The rules "vrrp" and "internal/fencing" allow every package below them, which is too much for these two cases.
func TestLayersBelowVRRP(t *testing.T) {
	t.Chdir(root)
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./vrrp/...", "./internal/fencing/...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	plain := []string{"vrrp", "vrrp/packet", "vrrp/senders"}
	withSockets := []string{"internal/fencing", "internal/fencing/peerlink"}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		pkg := strings.TrimPrefix(paths[0], module)
		for _, path := range paths[1:] {
			dep, ours := strings.CutPrefix(path, module)
			switch {
			case !ours || (!within(dep, "vrrp") && !within(dep, "internal/fencing")):
			case pkg == "vrrp/speaker" && !slices.Contains(plain, dep):
				t.Errorf("%s depends on %s, which belongs behind speaker.Mesh", pkg, dep)
			case dep == "vrrp/speaker" && !slices.Contains(withSockets, pkg):
				t.Errorf("%s must be pure, but depends on %s", pkg, dep)
			}
		}
	}
}
