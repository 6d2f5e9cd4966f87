package push

import (
	"net/http"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

func TestSurvivorEndsThePushThatLostItsPeer(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.inForce(withMore())
		if _, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Watch: time.Minute}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		w.nodes[0].power(false)
		if err := w.nodes[1].ask(http.MethodPost, "/v1/config/abort", nil, nil); err != nil {
			t.Fatal(err)
		}
		if got := w.nodes[1].ActiveConfig().Version; got != 1 {
			t.Errorf("after the abort: got version %d, want 1", got)
		}
		w.nodes[0].power(true)
		time.Sleep(3 * time.Minute)
		w.run(1)
	})
}

// A node that returns during the survivor's push waits for its outcome.
func TestPeerReturnsDuringAPushOfTheSurvivor(t *testing.T) {
	for word, want := range map[string]uint64{"confirm": 2, "abort": 1} {
		t.Run(word, func(t *testing.T) {
			play(t, 2, func(t *testing.T, w *world) {
				w.inForce(withMore())
				survivor, peer := w.nodes[0], w.nodes[1]
				expectStanding := func(want configstore.Standing) {
					t.Helper()
					time.Sleep(30 * time.Second)
					w.mu.Lock()
					defer w.mu.Unlock()
					if peer.stands != want {
						t.Errorf("the peer's standing: got %d, want %d", peer.stands, want)
					}
				}
				peer.power(false)
				if _, err := survivor.pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour}); err != nil {
					t.Fatal(err)
				}
				peer.power(true)
				expectStanding(configstore.Outdated)
				if err := survivor.ask(http.MethodPost, "/v1/config/"+word, nil, nil); err != nil {
					t.Fatal(err)
				}
				expectStanding(configstore.Present)
				w.run(want)
			})
		})
	}
}

func TestFirstPushOfASurvivorHasThePeersFile(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		time.Sleep(2 * LearnSoon)
		w.nodes[1].power(false)
		var files []client.ConfigFile
		err := w.nodes[0].ask(http.MethodGet, "/v1/config/files", nil, &files)
		if err != nil || len(files) != 2 || files[1].Node != "lb2" {
			t.Errorf("got %+v (%v), want the files of lb1 and lb2", files, err)
		}
	})
}
