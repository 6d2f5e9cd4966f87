package config

import (
	"fmt"
	"net/netip"
	"strings"
)

// decoder holds the configuration that is being built, and the blocks that are open.
type decoder struct {
	cfg   *Config
	opt   *Options
	table *keywordTable
	stack []frame
	out   func(Problem)

	current  *stmt  // the statement or line of a list that is being read, or nil
	opened   *Block // set when a block opens, to record its keywords
	skip     bool   // set when a block opens, to skip it
	unclosed bool   // a missing brace was reported
	ended    bool   // keepalived would stop here because a value is missing
	lost     Pos    // where the first missing brace was noticed; keepalived misreads the rest
	closed   Pos    // the last closing brace, for problems found at a block's end

	seeds     map[string]bool // the valid entries of join
	seedCount int             // all its entries, also invalid and repeated ones

	ownAddresses map[netip.Addr]bool // the cache of isOwn

	// The objects that are open.
	inst                *Instance
	group               *SyncGroup
	scr                 *Script
	tf                  *TrackFile
	proc                *TrackProcess
	bfd                 *BFD
	garp                *GARPGroup
	tg                  *TrackGroup
	vsg                 *VirtualServerGroup
	vs                  *VirtualServer
	rs                  *RealServer // &rsWork while one is open
	rsWork              RealServer
	rsExtras            RealServerExtras
	chk                 *Checker // &chkWork while one is open
	chkWork             Checker
	chkExtras           CheckerExtras
	rsBlock, chkBlock   Block // their blocks, of which the model keeps only a part
	rsTiming, chkTiming Timing
	hosts               []smtpHost // the hosts of chk
	hostOuter           smtpHost   // chk's own connection while a host block is open
	url                 *URL
	regexAt             Pos       // position of the regex in url
	scriptProblems      []Problem // of scr; see unlessBuiltIn
	mesh                *Mesh
	lineCount           int // lines of the plain block that is open

	text *reader // the reader, which some keywords reconfigure

	// Values that real servers and checkers share, to save memory.
	timings  map[timingKey]*Timing
	lastFile *string

	seen     map[Endpoint]*RealServer // see endpoints
	seenRoom int

	// Data for the checks that run after parsing.
	names         map[blockName]Pos // position of the first definition
	otherFamily   map[*Instance]Pos // a virtual address that is ignored for its family
	held          map[heldOn]Pos    // the addresses of the open instance
	reading       Address           // the address that is being read
	given         map[place]Pos     // keywords that may occur only once
	rules         map[Family]int    // number of rules that were assigned a preference
	ifaces        map[string]bool   // nil if interfaces are not checked
	ifaceRefs     []ifaceRef
	early         []earlyRef
	scripts       []scriptUse
	noUser        map[*ScriptSpec]bool   // scripts that will not run
	scriptFiles   map[string]*scriptFile // by command name
	scriptEscapes string                 // the value of script_escapes so far; empty without the keyword
	verdicts      map[verdictKey]string  // objections of pushed_commands; "" allows
	badScriptUser bool
	vrrp          bool // there is an instance, so scripts are checked
	noInterface   bool // an interface is missing, at which keepalived's vrrp process stops
	defined       defined
	instances     map[string]*Instance         // those that run, by name
	blocks        int                          // number of blocks opened so far
	garpNames     []Ref                        // of the open list
	garpOf        map[string]*GARPGroup        // by interface
	virtual       map[string]*Instance         // by the names of the interfaces that they create
	ipNames       map[string]map[string]uint32 // the names in the files of iproute2
	mtus          map[string]int               // cached by interface
}

func (d *decoder) top() *frame {
	if len(d.stack) == 0 {
		return nil
	}
	return &d.stack[len(d.stack)-1]
}

// path returns the titles of the open blocks, omitting the innermost leave of them.
func (d *decoder) path(leave int) string {
	return strings.Join(each(d.stack[:max(0, len(d.stack)-leave)], frame.title), " > ")
}

func (d *decoder) problemAt(pos Pos, sev Severity, code Code, keyword, message, hint string) {
	d.reportHere(Problem{Pos: pos, Severity: sev, Code: code, Keyword: keyword, Message: message, Hint: hint})
}

// reportHere reports p under the path of the block that is being read.
func (d *decoder) reportHere(p Problem) {
	leave := 0
	// A block's opening statement is outside the block, and a line of a list is reported under the
	// list's keyword.
	if f := d.top(); f != nil && (f.pos == p.Pos || f.kw.lines != nil && f.kw.Name == p.Keyword) {
		leave = 1
	}
	p.Path = d.path(leave)
	for _, word := range d.current.secretWords() {
		p = p.withoutWord(word)
	}
	d.out(p)
}

// readWith passes a statement to its reader, and keeps its secrets out of that reader's problems.
func (d *decoder) readWith(read setter, s *stmt) {
	d.current = s
	read(d, s)
	d.current = nil
}

func (d *decoder) report(pos Pos, sev Severity, code Code, path, keyword, message, hint string) {
	d.out(Problem{Pos: pos, Severity: sev, Code: code, Path: path, Keyword: keyword, Message: message, Hint: hint})
}

// fail reports an error in a statement, and failAt in one of its words. Both return false, so that
// a reader can return their result.
func (d *decoder) fail(s *stmt, message, hint string) bool { return d.failAt(s, s.key, message, hint) }

func (d *decoder) failAt(s *stmt, t Token, message, hint string) bool {
	d.problemAt(t.Pos, Error, d.code(s), s.kw.Name, message, hint)
	return false
}

// warn reports something that keepalived reports too, but accepts.
func (d *decoder) warn(s *stmt, message, hint string) {
	d.problemAt(s.key.Pos, Warning, d.code(s), s.kw.Name, message, hint)
}

// warnOfDifference is warn for a statement that has another effect than in keepalived.
func (d *decoder) warnOfDifference(s *stmt, message, hint string) {
	d.problemAt(s.key.Pos, divergent, d.code(s), s.kw.Name, message, hint)
}

// note reports a value that keepalived reports too, and ignores without harm.
func (d *decoder) note(s *stmt, message, hint string) {
	d.problemAt(s.key.Pos, Note, d.code(s), s.kw.Name, message, hint)
}

// advise reports something that keepalived does not.
func (d *decoder) advise(s *stmt, message, hint string) {
	d.problemAt(s.key.Pos, Warning, OursOnly, s.kw.Name, message, hint)
}

func (d *decoder) code(s *stmt) Code {
	if s.ours || s.kw.Ours {
		return OursOnly
	}
	return General
}

// newer notes syntax that needs the given keepalived release, and says how older releases treat it.
func (d *decoder) newer(s *stmt, t Token, what, release, older string) {
	if !s.ours {
		d.problemAt(t.Pos, Note, OursOnly, s.kw.Name, what+" needs keepalived "+release+" on peers that run it", older)
	}
}

// newerGroup is newer for the group of a script's user.
func (d *decoder) newerGroup(s *stmt, t Token, group string) {
	if strings.HasPrefix(group, ":") {
		d.newer(s, t, "a colon before the group", "2.4.4", "older versions read it as an unknown group and do not run the script")
	}
}

// need returns argument i, and reports it if it is missing. keepalived then exits with 2.
func (d *decoder) need(s *stmt, i int) (Token, bool) {
	if i < len(s.args) {
		return s.args[i], true
	}
	code := MissingArgument
	switch {
	case s.ours || s.kw.Ours || s.kw.bare == "quiet":
		code = OursOnly
	case s.kw.bare == "report" || s.kw.Since != "" || d.lost.Line > 0:
		code = General
	}
	hint := ""
	if s.kw.Args != "" && s.kw.lines == nil {
		hint = "usage: " + s.kw.Name + " " + s.kw.Args
	}
	d.ended = d.ended || code == MissingArgument
	d.problemAt(s.key.Pos, Error, code, s.kw.Name, "has no value", hint)
	return Token{}, false
}

// blockName is the kind and the name of a block.
type blockName struct{ block, name string }

// define records a block's name, and returns false if it was already defined.
func (d *decoder) define(kind string, t Token) (first Pos, ok bool) {
	key := blockName{kind, t.Text}
	if p, dup := d.names[key]; dup {
		return p, false
	}
	d.names[key] = t.Pos
	return t.Pos, true
}

// repetition says how keepalived treats a keyword that is given twice. Keywords for which that
// depends on the value handle it themselves.
type repetition int

const (
	lastCounts  repetition = iota // the later one is used silently
	firstCounts                   // the later one is ignored and reported
	replaced                      // the later one is used and reported
)

// place is a keyword inside one block. Blocks are numbered, because those from one definition share
// a position in the file.
type place struct {
	kw    *Keyword
	block int
}

// repeated reports a statement that occurred before in its block, and returns true if it must be
// ignored.
func (d *decoder) repeated(s *stmt) bool {
	rule := s.kw.repeats
	if rule == lastCounts {
		return false
	}
	at := place{kw: s.kw}
	if f := d.top(); f != nil && s.kw.Section != "global_defs" {
		at.block = f.number
	}
	first, again := d.given[at]
	if !again {
		d.given[at] = s.key.Pos
		return false
	}
	what := "this one is used"
	if rule == firstCounts {
		what = "this one is ignored"
	}
	d.warn(s, "is given twice, "+what, fmt.Sprintf("first at %s", first))
	return rule == firstCounts
}

// PassedOver is a block that was skipped because of an unknown keyword or an invalid name or
// address.
type PassedOver struct {
	Pos   Pos
	Path  string   // the enclosing blocks
	Words []string // the words of its opening statement and its content
}

// passedOver records a skipped block, so that a reload can distinguish its content from what was
// deliberately removed.
func (d *decoder) passedOver(at Pos, words []string) {
	leave := 0
	if f := d.top(); f != nil && f.pos == at {
		leave = 1
	}
	d.cfg.PassedOver = append(d.cfg.PassedOver, PassedOver{Pos: at, Path: d.path(leave), Words: words})
}

// unread records that the open instance has addresses that could not be read, because of a bad line
// or a misspelled list keyword.
func (d *decoder) unread(list string, pos Pos) {
	if d.inst != nil && (list == "virtual_ipaddress" || list == "virtual_ipaddress_excluded") && len(d.inst.Unread) < maxUnread {
		d.inst.Unread = append(d.inst.Unread, pos)
	}
}

// maxUnread limits how many such positions are kept.
const maxUnread = 16

// head is the outermost block of a path: "vrrp_instance VI_1".
func head(path string) string {
	first, _, _ := strings.Cut(path, " > ")
	return strings.ReplaceAll(first, `"`, "")
}
