package config

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
)

// WriteEffective writes the model as a keepalived.conf, including every default that keepalived
// 2.2.7 has a keyword for. Loading the result gives the same model. Rejected and unused parts are
// omitted.
func (c *Config) WriteEffective(w io.Writer) error { return writeFile(w, c.entries()) }

// WriteEffectiveFor is WriteEffective with script lines that the given keepalived reads as keepmesh does.
func (c *Config) WriteEffectiveFor(w io.Writer, keepalived Release) error {
	return writeFile(w, withScriptEscapes(c.entries(), keepalived.scriptEscapes()))
}

func writeFile(w io.Writer, entries []*entry) error {
	b := bufio.NewWriter(w)
	writeEntries(b, entries, 0)
	return b.Flush()
}

// entry is one statement of a written configuration, or a block of them.
type entry struct {
	key  string // the keyword; empty for a line of a list
	text string // the whole statement
	id   string // distinguishes blocks with the same keyword
	kind entryKind
	body []*entry
	has  map[string]*Keyword // the keywords that a block accepts
}

type entryKind uint8

const (
	entryLine entryKind = iota
	entryBlock
	entryList
)

func writeEntries(w *bufio.Writer, list []*entry, depth int) {
	indent := strings.Repeat(indentUnit, depth)
	for n, e := range list {
		if depth == 0 && n > 0 && (e.kind != entryLine || list[n-1].kind != entryLine) {
			w.WriteByte('\n')
		}
		if e.kind == entryLine {
			w.WriteString(indent + e.text + "\n")
			continue
		}
		w.WriteString(indent + e.text + " {\n")
		writeEntries(w, e.body, depth+1)
		w.WriteString(indent + "}\n")
	}
}

// entries returns the model as statements, in the order of keepalived's manual.
func (c *Config) entries() []*entry {
	t := theTable()
	d := &dumper{g: &c.Global, table: t, from: &decoder{cfg: c}, usual: &decoder{cfg: &Config{}}, stack: []*entry{{has: t.section["root"]}}}
	d.usual.presetGlobals()
	d.root(&c.Global)
	d.global(&c.Global)
	d.objects(c)
	forAll(c.Scripts, d.script)
	forAll(c.TrackFiles, d.trackFile)
	forAll(c.TrackProcesses, d.process)
	forAll(c.BFDs, d.bfd)
	forAll(c.SyncGroups, d.group)
	forAll(c.Instances, d.instance)
	d.lvs(c)
	return d.stack[0].body
}

// dumper collects entries; the innermost open block is the last of the stack.
type dumper struct {
	g     *Global
	table *keywordTable
	from  *decoder // points to the objects that are being written, as during parsing
	usual *decoder // holds an empty global_defs, for comparison with the defaults
	stack []*entry
}

func (d *dumper) add(e *entry) {
	top := d.stack[len(d.stack)-1]
	top.body = append(top.body, e)
}

// line adds a statement whose first word is its keyword, or a line of a list.
func (d *dumper) line(s string) {
	e := &entry{text: s}
	if d.stack[len(d.stack)-1].kind != entryList {
		e.key, _, _ = strings.Cut(s, " ")
	}
	d.add(e)
}

func (d *dumper) open(words ...string) *entry {
	text := strings.Join(words, " ")
	e := &entry{key: words[0], text: text, id: text, kind: entryBlock}
	if k := d.stack[len(d.stack)-1].has[words[0]]; k != nil {
		e.has = d.table.section[k.sub]
	}
	d.add(e)
	d.stack = append(d.stack, e)
	return e
}

func (d *dumper) close() { d.stack = d.stack[:len(d.stack)-1] }

// put writes keywords using their table rows. It skips those that are unset or do not belong in the
// open block.
func (d *dumper) put(keywords ...string) { d.write(keywords, true) }

// some is like put, but also skips zero values.
func (d *dumper) some(keywords ...string) { d.write(keywords, false) }

// changed is like put, but skips global keywords that have their default value.
func (d *dumper) changed(keywords ...string) {
	for _, word := range keywords {
		write := d.table.section["global_defs"][word].value.write
		text, _ := write(d.from, true)
		if usual, _ := write(d.usual, true); text != usual {
			d.put(word)
		}
	}
}

func (d *dumper) write(keywords []string, zero bool) {
	for _, word := range keywords {
		k := d.stack[len(d.stack)-1].has[word]
		if k == nil {
			continue
		}
		if text, ok := k.value.write(d.from, zero && k.value.always); ok {
			if k.Ours {
				word = extensionPrefix + word
			}
			d.add(&entry{key: word, text: joined(word, text)})
		}
	}
}

func (d *dumper) set(keyword string, value any) {
	d.add(&entry{key: keyword, text: fmt.Sprintf("%s %v", keyword, value)})
}

func (d *dumper) flag(keyword string, on bool) {
	if on {
		d.line(keyword)
	}
}

func (d *dumper) list(keyword string, lines []string) {
	if len(lines) > 0 {
		d.open(keyword).kind = entryList
		forAll(lines, d.line)
		d.close()
	}
}

// quote writes a word so that it is read back as it is.
func quote(s string) string {
	if s != "" && !strings.ContainsAny(s, " \t#!{}\"\\$~@") {
		return s
	}
	return `"` + s + `"`
}

// escapes encodes what unescape decodes in a quoted command or pattern.
var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\t", `\t`)

// quoteScript writes a command, of which escapes are interpreted.
func quoteScript(s *ScriptSpec) string {
	command := `"` + escapes.Replace(s.Line) + `"`
	if s.User == "" {
		return command
	}
	return joined(command, s.User, s.Group)
}

// commandText writes a command without its user.
func commandText(s ScriptSpec) string {
	if len(s.Args) == 0 {
		return ""
	}
	s.User = ""
	return quoteScript(&s)
}

func rawLine(words []string) string { return strings.Join(each(words, quote), " ") }

// units writes a duration as a decimal number of units.
func units(t, unit time.Duration) string {
	return strconv.FormatFloat(float64(t)/float64(unit), 'f', -1, 64)
}

func secsText(t time.Duration) string { return units(t, time.Second) }

func weightText(w int, reverse bool) string {
	if reverse {
		return fmt.Sprintf("%d reverse", w)
	}
	return strconv.Itoa(w)
}

// garp writes the announcement settings. extraMin is the smallest valid garp_extra_if here, and
// unset the value that the lower_prio settings have by default.
func (d *dumper) garp(prefix string, g, unset *GARP, extraMin time.Duration) {
	d.put(prefix+"garp_master_delay", prefix+"garp_master_repeat", prefix+"garp_master_refresh", prefix+"garp_master_refresh_repeat")
	if g.LowerPrioDelay != unset.LowerPrioDelay {
		d.put(prefix + "garp_lower_prio_delay")
	}
	if g.LowerPrioRepeat != unset.LowerPrioRepeat {
		d.put(prefix + "garp_lower_prio_repeat")
	}
	if g.ExtraIf >= extraMin && g.ExtraIf > 0 {
		all := ""
		if g.ExtraIfAll {
			all = "all"
		}
		d.line(joined(prefix+"garp_extra_if", all, secsText(g.ExtraIf)))
	}
}

func (d *dumper) script(s *Script) {
	d.open("vrrp_script", quote(s.Name))
	d.from.scr = s
	d.put("script", "url", "status_code", "host_header", "tls_ca", "certificate", "key", "tls_verify", "interval", "timeout", "weight", "rise", "fall", "user", "init_fail", "primary_only")
	d.close()
}

func (d *dumper) trackFile(f *TrackFile) {
	d.open("track_file", quote(f.Name))
	d.set("file", quote(f.Path))
	d.set("weight", weightText(f.Weight, f.Reverse))
	if f.Init {
		text := fmt.Sprintf("init_file %d", f.InitValue)
		if f.Overwrite {
			text += " overwrite"
		}
		d.line(text)
	}
	d.close()
}

func (d *dumper) process(p *TrackProcess) {
	d.open("vrrp_track_process", quote(p.Name))
	d.from.proc = p
	d.put("process")
	d.flag([...]string{ParamNone: "full_command", ParamExact: "param_match", ParamInitial: "param_match initial", ParamPartial: "param_match partial"}[p.Match], p.FullCommand)
	d.put("weight", "quorum")
	if p.QuorumMax != math.MaxInt {
		d.set("quorum_max", p.QuorumMax)
	}
	d.some("terminate_delay", "fork_delay")
	d.close()
}

func (d *dumper) bfd(b *BFD) {
	d.open("bfd_instance", quote(b.Name))
	d.from.bfd = b
	d.put("source_ip", "neighbor_ip", "min_rx", "min_tx", "idle_tx", "multiplier", "passive", "ttl", "max_hops", "multihop", "weight", "vrrp", "checker")
	d.close()
}

func (d *dumper) tracking(t *Tracking) {
	for _, kind := range trackKinds {
		d.list("track_"+kind.word, each(*kind.list(t), func(tr Track) string {
			if !tr.HasWeight {
				return quote(tr.Name)
			}
			text := quote(tr.Name) + " weight " + weightText(tr.Weight, tr.Reverse)
			if tr.HasReverse && !tr.Reverse {
				text += " noreverse"
			}
			return text
		}))
	}
}

func (d *dumper) notify(n *Notify) {
	d.put("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify", "notify_master_rx_lower_pri")
	if n.Deleted != nil {
		d.set("notify_deleted", quoteScript(n.Deleted))
	}
	d.flag("notify_deleted", n.DeletedBare)
}

func (d *dumper) group(g *SyncGroup) {
	d.open("vrrp_sync_group", quote(g.Name))
	d.from.group = g
	d.list("group", each(g.Members, func(r Ref) string { return quote(r.Name) }))
	d.put("sync_group_tracking_weight")
	d.tracking(&g.Tracking)
	d.notify(&g.Notify)
	d.put("smtp_alert")
	d.differs("notify_priority_changes", g.NotifyPriorityChanges, d.g.NotifyPriorityChanges)
	d.put("fencing_policy", "spread")
	d.close()
}
