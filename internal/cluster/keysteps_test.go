package cluster

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// Two nodes rotate the key at once, with their steps interleaved at random. Afterwards every node
// accepts the primary key of every other.
func TestConcurrentKeyRotationsCauseNoSplit(t *testing.T) {
	type node struct {
		change keyChange
		keys   [][]byte // the primary one first
	}
	both, neither := 0, 0
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		now := time.Now()
		nodes := make([]node, 4)
		for n := range nodes {
			nodes[n].keys = [][]byte{[]byte("old")}
		}
		type leader struct {
			key      []byte
			step, at int
			over, ok bool
		}
		leaders := []*leader{{key: []byte("A")}, {key: []byte("B")}}
		for !leaders[0].over || !leaders[1].over {
			l := leaders[rng.IntN(2)]
			if l.over {
				continue
			}
			if rng.IntN(50) == 0 {
				now = now.Add(2 * rotationLockTime) // both stalled for a long time
			}
			q := keyStep{Step: []string{"accept", "use", "drop"}[l.step], Key: l.key, From: "lb" + string(l.key)}
			n := &nodes[l.at]
			if err := n.change.admit(&q, now); err != nil {
				l.over = true
				continue
			}
			n.keys = q.apply(n.keys)
			if l.at++; l.at == len(nodes) {
				l.step, l.at = l.step+1, 0
			}
			if l.step == 3 {
				l.over, l.ok = true, true
			}
		}
		for _, a := range nodes {
			for n, b := range nodes {
				if !slices.ContainsFunc(b.keys, func(k []byte) bool { return bytes.Equal(k, a.keys[0]) }) {
					t.Fatalf("seed %d: node %d accepts %s, but another node uses %s", seed, n, b.keys, a.keys[0])
				}
			}
		}
		if leaders[0].ok && leaders[1].ok {
			both++ // one after the other
		} else if !leaders[0].ok && !leaders[1].ok {
			neither++
		}
	}
	if both == 2000 || neither > 200 {
		t.Errorf("both succeeded %d times, none %d times of 2000", both, neither)
	}
}

func TestAbandonedKeyRotationExpires(t *testing.T) {
	var c keyChange
	now := time.Now()
	step := func(name, from, key string, at time.Duration, want string) {
		t.Helper()
		err := c.admit(&keyStep{Step: name, Key: []byte(key), From: from}, now.Add(at))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s of %s: %v, want %q", name, from, err, want)
		}
	}
	step("accept", "lb1", "a", 0, "")
	step("accept", "lb2", "b", 20*time.Second, "lb1 is rotating the cluster's key; wait until it is done, or 40s")
	step("accept", "lb1", "c", 21*time.Second, "") // the command was run again
	step("use", "lb1", "a", 22*time.Second, "lb1 has started another key rotation")
	step("accept", "lb2", "b", 82*time.Second, "")
	step("use", "lb2", "b", 83*time.Second, "")
	step("drop", "lb2", "b", 84*time.Second, "")
	step("accept", "lb1", "d", 85*time.Second, "")
}
