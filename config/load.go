package config

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Options describe the machine that a configuration is checked against. The zero value checks only
// the file, and uses this host's name for @id lines. A nil function or file system disables its
// checks.
type Options struct {
	// AllowExecutable makes LoadEither and Inspect read a main file that has an execute permission.
	AllowExecutable bool
	// OwnName means that the daemon does not run under keepalived's name. Scripts that stop, start or
	// signal keepalived then get a warning. It needs Scripts.
	OwnName bool
	// Keepalived is the version of the keepalived that the configuration is compared with. It affects
	// only the problems. Without it, they describe the differences from 2.2.7.
	Keepalived Release

	Host       string                   // the host name; default: the kernel's current one
	NodeID     string                   // matched against @id lines; default: Host up to its first dot
	Others     []string                 // the other members' names, to detect ambiguous IDs
	Interfaces func() ([]string, error) // lists the existing interfaces
	// LinkKind says of an existing interface whether it is a "private macvlan" or an "l2 ipvlan",
	// which an instance may use again.
	LinkKind func(name string) string
	First    func(name string) []netip.Addr // an interface's first own address of each family; ignored if Own is set
	MTU      func(name string) int          // 0 for a missing interface; if nil, 1500 for all
	Env      func(string) string            // resolves ${_ENV NAME}; default: the process's environment
	Scripts  fs.FS                          // the file system with the scripts, rooted at /
	// Names is the file system with iproute2's name files, rooted at /. If it is nil, names of
	// tables, scopes and the like are accepted unchecked.
	Names   fs.FS
	Dir     string                                    // base of relative commands; default: /
	User    func(user, group string) error            // checks that a user exists, and the group unless it is empty
	CPUs    int                                       // number of processors; 0 disables the check of CPU numbers
	Resolve func(host string) bool                    // whether a host name resolves
	Regex   func(expr string, options []string) error // why an expression cannot be used with its regex_options
	// CanRun returns why the daemon could never run a program as a user. An empty user is the daemon's
	// own, and an empty file is unknown. Only a daemon can tell; see [CanRun].
	CanRun func(user, file string) error
	// Addresses lists the machine's addresses in a subnet, except those that it knows to be virtual.
	Addresses func(subnet netip.Prefix) []HostAddress
	// Chosen maps subnets, such as "10.0.0.0/24", to the interfaces that they already stand for. An entry
	// applies unless Interfaces shows that its interface is gone.
	Chosen map[string]string
	// Detach copies the strings that the Config keeps, so that it does not pin tens of megabytes of
	// source text in memory. It adds an eighth to the parsing time.
	Detach bool
	// PushedTo is the mesh.conf of the node that the configuration was pushed to, or nil for a local
	// file. Whatever its PushedCommands forbids is left out and reported as KindPushRefused. Paths
	// are checked on this machine's file system. For a witness, the checks, the files to write and
	// all programs but notify_alarm are left out without a report, and no other path is examined.
	PushedTo *Mesh
	// Own lists the addresses that cloud_address must not move: those leased by DHCPv4, and each
	// interface's only global address of a family.
	Own func() []HostAddress
	// Mesh is the node's mesh.conf, or nil. cloud_address must not move the addresses of its bind.
	Mesh *Mesh
}

// host returns the host name, or "" if it is unknown.
func (o *Options) host() string {
	if o.Host != "" {
		return o.Host
	}
	name, _ := os.Hostname()
	return name
}

// Load reads a configuration, fills in defaults and validates it. Problems are in file order. The
// Config is nil only if the main file cannot be read; the caller decides whether to use one with
// errors.
func Load(src Source, opt Options) (*Config, []Problem) {
	p, problems, err := parse(src, &opt, false)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission):
		return nil, unreadable(src, err, NoConfigFile)
	case err != nil:
		return nil, unreadable(src, err, Fatal)
	}
	d, r := p.d, p.r
	if p.damaged && !r.tooDeep {
		p.followStructure(src, &opt)
	}
	d.cfg.Bundle = r.finishBundle(src.Main())
	d.fillDefaults()
	d.check()
	r.checkShared()
	d.cfg.ForOthers = r.forOthers()
	d.advice(func() []*Config { return othersOf(src, opt, r.ids) })
	if p.damaged {
		*problems = dropExplained(*problems)
	}
	sortProblems(*problems, r.order)
	return d.cfg, *problems
}

func unreadable(src Source, err error, code Code) []Problem {
	message, hint := readError(src.Main(), err)
	return []Problem{{Pos: Pos{File: src.Main()}, Severity: Error, Code: code, Message: message, Hint: hint}}
}

// othersOf parses the configuration as each other node in its @id lines would.
func othersOf(src Source, opt Options, ids []string) (out []*Config) {
	for _, id := range ids {
		if id == opt.NodeID {
			continue
		}
		if p, _, err := parse(src, &Options{NodeID: id, Env: opt.Env}, false); err == nil {
			p.d.fillDefaults()
			p.d.check()
			out = append(out, p.d.cfg)
		}
	}
	return out
}

// parse reads a whole text, of keepalived.conf or of mesh.conf, with one list of problems.
func parse(src Source, opt *Options, mesh bool) (*parser, *[]Problem, error) {
	table := theTable()
	if mesh {
		table = meshTable()
	}
	if opt.NodeID == "" {
		opt.NodeID = shortName(opt.host())
	}
	if opt.Env == nil {
		opt.Env = os.Getenv
	}
	problems := new([]Problem)
	var r *reader
	report := func(p Problem) {
		if p.Severity == lossy {
			p.Severity, p.Lossy = Warning, true
		}
		if p.Severity == divergent {
			p.Severity, p.Diverges = Warning, true
		}
		switch n := len(*problems); {
		case p.Code == Fatal || p.Code == MissingArgument:
		case n >= maxProblems:
			return
		case n == maxProblems-1:
			p = Problem{Pos: p.Pos, Severity: Error, Code: General, Message: "too many problems, later ones are not shown", Hint: "fix these first"}
		}
		if len(p.Chain) == 0 {
			p.Chain = r.chain(p.Pos)
		}
		*problems = append(*problems, p.withoutStraySecrets())
	}
	r = newReader(src, opt, report)
	r.mesh = mesh
	d := &decoder{
		cfg: &Config{}, text: r, opt: opt, table: table, out: report,
		names: map[blockName]Pos{}, given: map[place]Pos{}, timings: map[timingKey]*Timing{}, rules: map[Family]int{},
		scriptFiles: map[string]*scriptFile{}, garpOf: map[string]*GARPGroup{}, virtual: map[string]*Instance{},
		ipNames: map[string]map[string]uint32{}, mtus: map[string]int{}, otherFamily: map[*Instance]Pos{},
		verdicts: map[verdictKey]string{},
	}
	d.presetGlobals()
	if opt.Interfaces != nil {
		if names, err := opt.Interfaces(); err == nil {
			d.ifaces = map[string]bool{}
			for _, n := range names {
				d.ifaces[n] = true
			}
		}
	}
	p := &parser{r: r, d: d, table: table, skipped: map[Pos]bool{}, passed: map[Pos]bool{}}
	err := r.open(src.Main(), nil)
	if err == nil {
		p.parse()
	}
	return p, problems, err
}

// maxProblems limits the number of reported problems.
const maxProblems = 10000

// chain returns the expansion and include sites that lead to a position.
func (r *reader) chain(p Pos) []Pos {
	return slices.Concat(r.chains[Pos{File: p.File, Line: p.Line}], r.includes[p.File])
}

// finishBundle makes the paths of the read files relative to the main file.
func (r *reader) finishBundle(main string) Bundle {
	b := Bundle{Name: path.Base(main), Dir: r.src.dirOf(main)}
	for _, f := range r.bundle.Files {
		dir := path.Dir(main)
		if path.IsAbs(f.Path) && !path.IsAbs(dir) { // Bundle.spellings looks for the relative form
			dir = b.Dir
		}
		if rel, err := filepath.Rel(dir, f.Path); err == nil && filepath.IsLocal(rel) {
			f.Path = filepath.ToSlash(rel)
		}
		b.Files = append(b.Files, f)
	}
	return b
}

// Empty reports whether the files contain no statement at all, as after a truncated write.
func (b Bundle) Empty() bool {
	for _, f := range b.Files {
		for line := range strings.Lines(f.Text) {
			if decomment(strings.TrimRight(line, "\r\n")).text != "" {
				return false
			}
		}
	}
	return true
}

// Inspect returns the problems of a keepalived.conf or a mesh.conf. A mesh.conf is recognized by
// its first word, and is returned too.
func Inspect(path string, opt Options) (*Mesh, []Problem) {
	_, mesh, problems := LoadEither(path, opt)
	return mesh, problems
}

// LoadEither is Inspect that also returns the configuration if the file is a keepalived.conf.
func LoadEither(path string, opt Options) (*Config, *Mesh, []Problem) {
	return LoadEitherFrom(&readOnce{fileSource{main: path, anyMode: opt.AllowExecutable}, map[string]string{}}, opt)
}

// LoadEitherFrom is LoadEither for any source. It reads the main file more than once.
func LoadEitherFrom(src Source, opt Options) (*Config, *Mesh, []Problem) {
	r := newReader(src, &opt, func(Problem) {})
	r.mesh = true // so that invisible characters before the word are ignored
	if r.open(src.Main(), nil) == nil {
		if first, ok := r.peek(); ok && first.kind == pieceWords && first.toks[0].Text == "mesh" {
			mesh, problems := loadMesh(src, opt)
			return nil, mesh, problems
		}
	}
	c, problems := Load(src, opt)
	return c, nil, problems
}

// readOnce caches what it reads, since a pipe can be read only once.
type readOnce struct {
	fileSource
	texts map[string]string
}

func (s *readOnce) Read(name string) (string, error) {
	if text, ok := s.texts[name]; ok {
		return text, nil
	}
	text, err := s.fileSource.Read(name)
	if err == nil {
		s.texts[name] = text
	}
	return text, err
}

// ReadingID returns the ID that a member of a mesh matches @id lines against. It prefers the node's
// name. Next is the part before the first dot in any case, since a host web3.example.com is often
// written @web3, unless another member shares that part. Last is the previous ID of a renamed node.
// Without a name it returns the previous ID, as keepalived would use it.
func ReadingID(src Source, name, former string, others ...string) string {
	if name == "" {
		return former
	}
	exact, short := idsFor(src, name)
	switch {
	case exact:
		return name
	case short != "" && sharing(name, short, others) == "":
		return short
	case former == "" || former == name:
		return name
	}
	if exact, _ = idsFor(src, former); exact {
		return former
	}
	return name
}

// idsFor reports whether a configuration has an @id line for a node, and returns its spelling of
// the node's short name, if any.
func idsFor(src Source, id string) (exact bool, short string) {
	p, _, err := parse(src, &Options{NodeID: id}, false)
	if err != nil {
		return false, ""
	}
	return p.r.named, p.r.short.id
}

func shortName(name string) string {
	short, _, _ := strings.Cut(name, ".")
	return short
}

// IsShort reports whether id is the part of name before the first dot, ignoring case.
func IsShort(id, name string) bool { return id != name && strings.EqualFold(id, shortName(name)) }

// sharing returns another member that the ID could also mean, or "".
func sharing(name, id string, others []string) string {
	at := slices.IndexFunc(others, func(o string) bool { return o != name && strings.EqualFold(shortName(o), id) })
	if at < 0 {
		return ""
	}
	return others[at]
}

// shortID is the first line whose id is the part before the first dot of the node's name.
type shortID struct {
	id  string
	pos Pos
}

// checkShared reports an ambiguous ID, which applies to neither node.
func (r *reader) checkShared() {
	if r.named || r.short.id == "" || slices.Contains(r.opt.Others, r.short.id) {
		return
	}
	if other := sharing(r.opt.NodeID, r.short.id, r.opt.Others); other != "" {
		r.problem(r.short.pos, Error, OursOnly, fmt.Sprintf("@%s could mean %s or %s, so it applies to neither", r.short.id, r.opt.NodeID, other), "use the node's full name")
	}
}

// forOthers returns the IDs in the file if it has @id lines but none for this node. Their settings
// would otherwise be missing without notice.
func (r *reader) forOthers() []string {
	if len(r.ids) == 0 || r.named || r.counted || r.short.id != "" {
		return nil
	}
	ids := strings.Join(r.ids, ", ")
	r.problem(r.firstID, Note, OursOnly, fmt.Sprintf("no @id line matches this node, whose id is %s; they are for %s", r.opt.NodeID, ids), "--node reads the file as another node would")
	return r.ids
}
