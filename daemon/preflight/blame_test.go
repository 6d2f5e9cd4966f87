package preflight

import (
	"strings"
	"testing"
	"time"
)

func TestReceiversRuleIsBlamedFirst(t *testing.T) {
	sender := Report{Node: "a", Rules: map[string]string{"output mesh": "SENDER"}, Reached: []Reached{{Node: "b", TCP: "no reply"}}}
	for want, rules := range map[string]map[string]string{"b has the rule RECEIVER": {"input mesh": "RECEIVER"}, "a has the rule SENDER": nil} {
		v := Judge([]Report{sender, {Node: "b", Rules: rules}}, nil, time.Now())
		if len(v.Findings) != 1 || !strings.HasSuffix(v.Findings[0].Text, want) {
			t.Errorf("got %+v, want %q", v.Findings, want)
		}
	}
}

func TestNameOfAChainIsNoVerdict(t *testing.T) {
	for line, want := range map[string]int{
		"counter packets 3 bytes 180 jump ufw-reject-output": 0, "jump drop-log": 0,
		"drop": 1, "tcp dport 7946 reject with tcp reset": 1, "ct state vmap { invalid : drop, new : accept }": 1,
	} {
		if got := parseNFT("table ip filter {\n chain OUTPUT {\n" + line + "\n }\n}\n"); len(got) != want {
			t.Errorf("%s: got %+v, want %d rules", line, got, want)
		}
	}
}
