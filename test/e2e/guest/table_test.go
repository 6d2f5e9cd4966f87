package guest

import (
	"strings"
	"testing"
)

// farmConf is a service of two weighted real servers with a sorry server.
const farmConf = `virtual_server 10.1.0.10 80 {
    delay_loop 1
    lb_algo wrr
    lb_kind NAT
    protocol TCP
    # more
    sorry_server 10.2.0.12 8080
    # inhibit
    real_server 10.2.0.11 80 {
        weight 3
        # inhibit a real server
        HTTP_GET {
            url {
                path /
                status_code 200
            }
            connect_timeout 2
            retry 1
            delay_before_retry 1
        }
    }
    real_server 10.2.0.12 80 {
        weight 2
        # inhibit a real server
        TCP_CHECK {
            connect_timeout 2
            retry 1
            delay_before_retry 1
        }
    }
}
`

// edit applies pairs of replacements, and fails the test if one does not match.
func edit(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			t.Fatalf("the text has no %q:\n%s", pairs[i], text)
		}
		text = strings.ReplaceAll(text, pairs[i], pairs[i+1])
	}
	return text
}

// newShop is a crew with NAT and a sorry server.
func newShop(t *testing.T) (c *crew, s1, s2 *site) {
	t.Helper()
	c = newCrew(t, "NAT")
	c.serveText(c.sites[1].host, "10.2.0.12:8080", "sorry")
	return c, c.sites[0], c.sites[1]
}

const farmURL = "http://" + vip + "/"

func TestTableFollowsFailuresQuorumLossRecoveryAndReload(t *testing.T) {
	t.Parallel()
	c, s1, s2 := newShop(t)
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, farmConf)
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 3
			-> 10.2.0.12:80 Masq 2`)
		f.answered(c.client, farmURL, map[string]int{"s1": 6, "s2": 4})

		s1.stop()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.12:80 Masq 2`)
		f.answered(c.client, farmURL, map[string]int{"s2": 2})

		s2.stop()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.12:8080 Masq 1`)
		f.answered(c.client, farmURL, map[string]int{"sorry": 2})

		s2.start()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.12:80 Masq 2`)
		s1.start()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 3
			-> 10.2.0.12:80 Masq 2`)
		f.answered(c.client, farmURL, map[string]int{"s1": 3, "s2": 2})

		f.reload(c.director, proc, edit(f.t, farmConf, "weight 3", "weight 5", "lb_algo wrr", "lb_algo wlc",
			"10.2.0.12 80 {", "10.2.0.12 81 {\n weight 7\n}\nreal_server 10.2.0.12 80 {"))
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wlc
			-> 10.2.0.11:80 Masq 5
			-> 10.2.0.12:80 Masq 2
			-> 10.2.0.12:81 Masq 7`)
		f.reload(c.director, proc, farmConf)
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 3
			-> 10.2.0.12:80 Masq 2`)
		f.stop(proc)
		f.table(c.director, tape, "")
	})
}

func TestInhibitedServersStayWithWeightZero(t *testing.T) {
	t.Parallel()
	c, s1, s2 := newShop(t)
	conf := edit(t, farmConf, "# inhibit a real server", "inhibit_on_failure", "# inhibit", "sorry_server_inhibit")
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, conf)
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 3
			-> 10.2.0.12:80 Masq 2
			-> 10.2.0.12:8080 Masq 0`)
		s1.stop()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 0
			-> 10.2.0.12:80 Masq 2
			-> 10.2.0.12:8080 Masq 0`)
		f.answered(c.client, farmURL, map[string]int{"s2": 3})
		s2.stop()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 0
			-> 10.2.0.12:80 Masq 0
			-> 10.2.0.12:8080 Masq 1`)
		f.answered(c.client, farmURL, map[string]int{"sorry": 3})
		s1.start()
		s2.start()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 3
			-> 10.2.0.12:80 Masq 2
			-> 10.2.0.12:8080 Masq 0`)
		f.answered(c.client, farmURL, map[string]int{"s1": 3, "s2": 2})
		f.stop(proc)
		f.table(c.director, tape, "")
	})
}

func TestQuorumWithHysteresis(t *testing.T) {
	t.Parallel()
	c, s1, s2 := newShop(t)
	// Up at a weight of 4, down below 2.
	conf := "global_defs {\n    script_user root\n    enable_script_security\n}\n" + edit(t, farmConf,
		"# more", "alpha\nquorum 3\nhysteresis 1\nquorum_up \"/etc/keepalived/note.sh quorum up\"\nquorum_down \"/etc/keepalived/note.sh quorum down\"",
		"weight 3", "weight 2\nnotify_up \"/etc/keepalived/note.sh s1 up\"\nnotify_down \"/etc/keepalived/note.sh s1 down\"")
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		f.notes(c.director, "s1", "quorum")
		s2.stop() // both programs would otherwise start quorum_up while quorum_down still runs
		proc := f.start(p, c.director, conf)
		f.noted(c.director, "quorum", "down")
		s2.start()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 2
			-> 10.2.0.12:80 Masq 2`)
		s1.stop()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.12:80 Masq 2`)
		s2.stop()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.12:8080 Masq 1`)
		s1.start()
		f.noted(c.director, "s1", "up", "down", "up")
		f.noted(c.director, "quorum", "down", "up", "down")
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.12:8080 Masq 1`)
		s2.start()
		f.table(c.director, tape, `
			TCP 10.1.0.10:80 wrr
			-> 10.2.0.11:80 Masq 2
			-> 10.2.0.12:80 Masq 2`)
		f.noted(c.director, "quorum", "down", "up", "down", "up")
		f.stop(proc)
		f.table(c.director, tape, "")
	})
}
