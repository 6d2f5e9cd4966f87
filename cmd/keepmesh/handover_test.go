package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

func TestLongHandoverIsSummarised(t *testing.T) {
	var done []client.HandedOver
	at := time.Now()
	for n := range 200 {
		done = append(done, client.HandedOver{Instance: fmt.Sprint("VI_", n), From: "lb1", To: "lb2", Released: at, Reached: at.Add(time.Duration(n%150) * time.Millisecond)})
	}
	done[7].Reached, done[7].Problem = time.Time{}, "no reply"
	var out strings.Builder
	printHandedOver(&out, done)
	for _, want := range []string{"199 instances moved from lb1 to lb2", "VI_149: lb1 released", "no holder for 149 ms", "VI_7: lb1 released", "not measured (no reply)"} {
		if got := out.String(); !strings.Contains(got, want) || strings.Count(got, "\n") != 3 {
			t.Errorf("want three lines with %q, got\n%s", want, got)
		}
	}
}
