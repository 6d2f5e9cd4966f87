package launch

import (
	"cmp"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// sample is a statement that changes the daemon's behaviour, with any statement that it needs
// elsewhere.
type sample struct{ place, text, otherPlace, otherText string }

// samples reads testdata/keywords.txt, keyed by "SECTION KEYWORD". Each line is a statement for its
// section's place in testdata/keywords.conf. " ; " starts a new line. "KEYWORD = PLACE: TEXT" is for
// a statement that does not start with the keyword or belongs elsewhere. "with PLACE: TEXT" ends the
// line if the keyword has no effect by itself.
func samples(t *testing.T) map[string]sample {
	t.Helper()
	text, err := os.ReadFile("testdata/keywords.txt")
	if err != nil {
		t.Fatal(err)
	}
	out, sections := map[string]sample{}, []string(nil)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			sections = strings.Fields(strings.Trim(line, "[]"))
			continue
		}
		if line == "" {
			continue
		}
		line, other, _ := strings.Cut(line, " with ")
		s := sample{text: line}
		s.otherPlace, s.otherText, _ = strings.Cut(other, ": ")
		keyword, _, _ := strings.Cut(line, " ")
		if elsewhere, is := strings.CutPrefix(line, keyword+" = "); is {
			s.place, s.text, _ = strings.Cut(elsewhere, ": ")
		}
		for _, section := range sections {
			own := s
			own.place = cmp.Or(s.place, section)
			if strings.Contains(section, "_CHECK") || strings.Contains(section, "_GET") {
				section = "virtual_server/real_server/" + section
			}
			out[section+" "+keyword] = own
		}
	}
	return out
}

// put writes a statement at "#<PLACE>" in a text.
func put(t *testing.T, text, place, statement string) string {
	t.Helper()
	before, after, found := strings.Cut(text, "#<"+place+">")
	if !found {
		t.Fatalf("testdata/keywords.conf has no place %s", place)
	}
	between := " " // the place is within a line
	if strings.TrimSpace(before[strings.LastIndexByte(before, '\n')+1:]) == "" {
		between = "\n"
	}
	return before + strings.ReplaceAll(statement, " ; ", "\n") + between + "#<" + place + ">" + after
}

// sameSettings compares the daemon's settings, ignoring the configuration text itself.
var sameSettings = gocmp.Options{
	cmpopts.IgnoreTypes(config.Pos{}, config.Block{}, config.Bundle{}),
	cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{}),
	gocmp.Exporter(func(reflect.Type) bool { return true }),
}

// handed returns what the daemon's processes get from a configuration: the settings, and the control
// process's plan for load balancing.
func (l *loader) handed(t *testing.T, text string) []any {
	t.Helper()
	if err := os.WriteFile(l.opt.ConfigFile, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	v, err := l.load(nil)
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	model, _ := config.Load(v.Control.Bundle, config.Options{NodeID: v.Control.NodeID})
	balancing := translate.LVS(model, translate.Host{})
	balancing.Virtual = nil // refers to the model
	v.Summary, v.Mistakes, v.Known, v.Control.Defects = "", nil, nil, nil
	v.Problems = nil                          // they have line numbers
	v.Loaded, v.Facts = restart.Loaded{}, nil // inputs, not settings
	return []any{v, balancing}
}

// Each supported keyword changes the daemon's settings. If the control process reads it straight
// from the configuration, it must appear in the file of the test that observes its effect.
func TestEachKeywordReachesItsEffect(t *testing.T) {
	text, err := os.ReadFile("testdata/keywords.conf")
	if err != nil {
		t.Fatal(err)
	}
	l := loaderFor(t, "", meshIn(t.TempDir(), ""))
	base := string(text)
	was := l.handed(t, base)
	if diff := gocmp.Diff(was, l.handed(t, put(t, base, "root", "# a remark")), sameSettings); diff != "" {
		t.Fatalf("a comment changes the settings:\n%s", diff)
	}
	have, observers := samples(t), observers(t)
	sampled := len(have)
	for _, k := range config.Keywords() {
		id := k.Section + " " + k.Name
		s, is := have[id]
		delete(have, id)
		switch {
		case k.Support != config.Works:
			if is {
				t.Errorf("%s does nothing and has a sample", id)
			}
		case !is:
			word := regexp.MustCompile(`(^|[^\w-])` + regexp.QuoteMeta(k.Name) + `($|[^\w-])`)
			if !slices.ContainsFunc(observers[k.Name], word.MatchString) {
				t.Errorf("%s has no sample in testdata/keywords.txt, and is not in the file of the test that testdata/observers.txt names", id)
			}
		default:
			without, settings := base, was
			if s.otherPlace != "" {
				without = put(t, base, s.otherPlace, s.otherText)
				settings = l.handed(t, without)
			}
			if gocmp.Equal(settings, l.handed(t, put(t, without, s.place, s.text)), sameSettings) {
				t.Errorf("%s: %q changes nothing", id, s.text)
			}
		}
	}
	if len(have) > 0 || sampled < 600 {
		t.Errorf("%d samples, of which these match no keyword: %q", sampled, slices.Sorted(maps.Keys(have)))
	}
}

// observers are the files of the tests that observe the effect of a keyword.
func observers(t *testing.T) map[string][]string {
	t.Helper()
	list, err := os.ReadFile("testdata/observers.txt")
	if err != nil {
		t.Fatal(err)
	}
	files, out := testFiles(t), map[string][]string{}
	for line := range strings.Lines(string(list)) {
		test, keywords, _ := strings.Cut(strings.TrimSpace(line), ": ")
		for k := range strings.FieldsSeq(keywords) {
			name := k[strings.LastIndexByte(k, '/')+1:]
			out[name] = append(out[name], files[test])
		}
	}
	return out
}

// testFiles maps each test in the repository to the text of its file.
func testFiles(t *testing.T) map[string]string {
	t.Helper()
	function := regexp.MustCompile(`(?m)^func (Test[A-Z]\w*)\(`)
	out := map[string]string{}
	err := filepath.WalkDir("../../../..", func(path string, e fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range function.FindAllSubmatch(text, -1) {
			out[string(m[1])] = string(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// The example of each keyword of mesh.conf reaches the settings of the control process.
func TestEachKeywordOfTheMeshReachesTheSettings(t *testing.T) {
	file := strings.NewReplacer("edge", "north", "lb1", "lb9").Replace(meshIn(t.TempDir(), "#<mesh>"))
	around := map[string]string{"mesh": "%s", "mesh/tls": "tls {\n%s\n}", "mesh/http_tls": "http_tls {\n%s\n}", "mesh/fencing": "fencing {\n%s\n}"}
	l := loaderFor(t, strings.Replace(instance, "%s", "", 1), file)
	load := func(text string) *config.Mesh {
		if err := os.WriteFile(l.opt.MeshFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := l.fences().Remove(); err != nil { // or the policy of an earlier example would stay
			t.Fatal(err)
		}
		v, err := l.load(nil)
		if err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		return v.Control.Mesh
	}
	n := 0
	for _, k := range config.MeshKeywords() {
		if around[k.Section] == "" {
			continue
		}
		n++
		statement := strings.Replace(around[k.Section], "%s", k.Doc.Example, 1)
		statement = strings.Replace(statement, "data_dir ", "data_dir "+t.TempDir(), 1)
		if gocmp.Equal(load(file), load(put(t, file, "mesh", statement)), sameSettings) {
			t.Errorf("%s %s: %q changes nothing", k.Section, k.Name, k.Doc.Example)
		}
	}
	if n < 20 {
		t.Errorf("only %d keywords", n)
	}
}
