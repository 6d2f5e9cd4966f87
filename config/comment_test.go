package config

import (
	"strings"
	"testing"
)

// statements returns the pieces of a text as node lb1 reads them, with a # before those that come
// from "#keepmesh:" comments.
func statements(t *testing.T, text string) string {
	t.Helper()
	r := newReader(bundleOf(text), &Options{NodeID: "lb1"}, func(p Problem) {
		if p.Code == OursOnly {
			t.Errorf("problem: %s", p)
		}
	})
	if err := r.open("keepalived.conf", nil); err != nil {
		t.Fatal(err)
	}
	var out []string
	for p, ok := r.next(); ok; p, ok = r.next() {
		word := map[pieceKind]string{pieceOpen: "{", pieceClose: "}", pieceWords: p.raw}[p.kind]
		if p.ours {
			word = "#" + word
		}
		out = append(out, word)
	}
	return strings.Join(out, "; ")
}

func TestKeepmeshCommentsFollowTheirLine(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"plain":                    {"a #K x\n#K y # why", "a; #x; #y"},
		"line of a definition":     {"$D= \\\na { \\\n#K x \\\nb #K y \\\n}\n$D\n$D", "a; {; #x; b; #y; }; a; {; #x; b; #y; }"},
		"first line":               {"$D= \\\n#K x \\\na {\nb\n$D", "b; #x; a; {"},
		"last line":                {"$D=a \\\n#K x\nb\n$D", "b; a; #x"},
		"whole definition":         {"$D=#K x\na\n$D\nb", "a; #x; b"},
		"after a value":            {"$D=a #K x\nb\n$D #K y", "b; a; #x; #y"},
		"inside a one-line block":  {"$D=a #K x\nb { $D }", "b; {; #x; a; }"},
		"after a brace":            {"$D=#K x \\\na {\nb { $D", "b; {; #x; a; {"},
		"value within a line":      {"$D=1 \\\n#K x\na $D b", "#x; a 1 b"},
		"nested definitions":       {"$A=#K x\n$B=a \\\n$A \\\nb\n$B", "a; #x; b"},
		"unused definition":        {"$D=a #K x\nb", "b"},
		"after a reference":        {"$D=a { \\\n}\n$D #K x", "a; {; #x; }"},
		"loop":                     {"~SEQ(i,2) a $i #K x $i", "a 1; #x 1; a 2; #x 2"},
		"loop of a comment":        {"~LST(v, p, q) #K x $v", "#x p; #x q"},
		"loop in a comment":        {"#K ~SEQ(i,2) x $i", "#x 1; #x 2"},
		"definition in a loop":     {"$D=a \\\n#K x ${i}0\n~SEQ(i,2) $D", "a; #x 10; a; #x 20"},
		"id":                       {"@lb1 #K x\n@lb2 #K y\n@^lb1 #K z\n@^lb2 a #K w\n@lb2 b #K v", "#x; a; #w"},
		"id in a comment":          {"#K @lb1 x\n#K @lb2 y", "#x"},
		"id after a brace":         {"a { @lb2 b #K x\n}", "a; {; }"},
		"id in a definition":       {"$D=@lb2 a #K x \\\n#K y \\\n@lb2 #K z \\\n@lb1 #K w\n$D #K v", "#v; #y; #w"},
		"definition for another":   {"@lb1 $D=#K x\n@lb2 $D=#K y\n$D", "#x"},
		"reference in a comment":   {"$P=quorum\n#K x $P", "#x quorum"},
		"comment from a reference": {"a ${_HASH}keepmesh: x", "a; #x"},
		"no include or definition": {"#K include x\n#K $A=1\n$A", "#include x; #$A=1; $A"},
	} {
		t.Run(name, func(t *testing.T) {
			text := strings.ReplaceAll(c.text, "#K", "#keepmesh:") + "\n"
			if got := statements(t, text); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			if _, err := Format(text); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestSelfReferentialKeepmeshCommentTerminates(t *testing.T) {
	for _, text := range []string{"$A=#keepmesh: $A\n$A\n", "$A=#keepmesh: $A $A \\\nx\n$A\n", "$A=x { $A #keepmesh: y\n$A\n"} {
		if _, problems := Load(bundleOf(text), Options{}); KeepalivedCode(problems) != 4 {
			t.Errorf("%q: no fatal error among %d problems", text, len(problems))
		}
	}
}
