package override

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func TestTheHigherOfTwoSourcesWins(t *testing.T) {
	order := []Source{Successor, Port, Operator, Trial, Unfit, Group, Cloud, Grace, Director, Spread}
	if len(order) != int(Sources) {
		t.Fatalf("the test ranks %d of %d sources", len(order), Sources)
	}
	for n, higher := range order {
		for _, lower := range order[n+1:] {
			var r Requests
			r[higher] = Override{Amount: 7, Cause: "higher"}
			r[lower] = Leave(100, "lower")
			if got := r.Combine(); got != r[higher] {
				t.Errorf("%s beside %s gives %+v", higher, lower, got)
			}
			r[lower] = Override{Barred: "barred"}
			if got, want := r.Combine(), phrase.Either(higher == Successor || higher == Port, r[lower], r[higher]); got != want {
				t.Errorf("%s beside a bar of %s gives %+v, want %+v", higher, lower, got, want)
			}
		}
	}
}

func TestTheArchitectureShowsThePrecedence(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	table.WriteString("|---|---|---|\n")
	for _, r := range Precedence {
		var notes []string
		if r.YieldsToBar {
			notes = append(notes, "loses if the rows below bar the instance")
		}
		if r.GivesBackAtOnce {
			notes = append(notes, "gives back at once")
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", r.Name, r.When, strings.Join(notes, "; "))
	}
	if !strings.Contains(string(page), table.String()+"\n") {
		t.Errorf("docs/internals/architecture.md lacks this table:\n%s", &table)
	}
}
