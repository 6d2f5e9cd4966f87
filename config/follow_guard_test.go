package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const guarded = `global_defs {
    script_user root
}
vrrp_script web {
    script /bin/web
}
vrrp_script load {
    script /bin/load
    weight -20
}
vrrp_script wan {
    url tcp://127.0.0.1:80
}
track_file drain {
    file /run/drain
    weight 0
}
vrrp_track_process proxy {
    process haproxy
}
bfd_instance uplink {
    neighbor_ip 10.0.0.254
}
vrrp_instance A {
    interface eth0
    virtual_router_id 51
    fencing_policy quorum # of A
    track_checks
    track_script { # of A
        web
    }
    track_file {
        drain weight -7
    }
    track_process {
        proxy
    }
    track_bfd {
        uplink
    }
    track_interface {
        eth1 weight -5
    }
    virtual_ipaddress {
        10.0.0.1/24
    }
}
vrrp_instance B {
    interface eth0
    virtual_router_id 52
    track_script { # of B
        load
    }
    virtual_ipaddress {
        10.0.0.2/24
    }
}
vrrp_instance C {
    interface eth0
    virtual_router_id 53
    virtual_ipaddress {
        10.0.0.3/24
    }
}
vrrp_sync_group G {
    group {
        B
        C
    }
    sync_group_tracking_weight
    fencing_policy quorum # of G
    track_script { # of G
        wan
    }
    track_interface {
        eth2
    }
}
`

// readGuarded reads the text guarded after replacing pairs of old and new text in it.
func readGuarded(t *testing.T, edit ...string) (*Config, []Problem) {
	t.Helper()
	text := guarded
	for pair := range slices.Chunk(edit, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("the text lacks %q", pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	return Load(bundleOf(text), Options{
		Interfaces: func() ([]string, error) { return guardedLinks, nil },
		Scripts:    fstest.MapFS{"bin/web": {Mode: 0o755, Data: []byte{0}}, "bin/load": {Mode: 0o755, Data: []byte{0}}},
		User: func(user, _ string) error {
			if user != "root" {
				return errors.New("no such user")
			}
			return nil
		},
	})
}

var guardedLinks = []string{"eth0", "eth1", "eth2"}

func followGuarded(t *testing.T, edit ...string) (*Config, Followed) {
	t.Helper()
	was, _ := readGuarded(t)
	now, problems := readGuarded(t, edit...)
	return now, now.Follow(was, problems, func(dev string) bool { return slices.Contains(guardedLinks, dev) })
}

func TestConfigErrorRemovesNoGuard(t *testing.T) {
	const ofA, ofG = "fencing_policy quorum # of A", "fencing_policy quorum # of G"
	for name, c := range map[string]struct{ applied, damage []string }{
		"script name":              {damage: []string{"        web\n", "        wbe\n"}},
		"script list":              {damage: []string{"track_script { # of A", "track_scrpt {"}},
		"script in another list":   {damage: []string{"track_script { # of A", "track_file {"}},
		"script block":             {damage: []string{"vrrp_script web", "vrrp_scrpt web"}},
		"script block name":        {applied: []string{"vrrp_script web", "vrrp_script wbe {\nscript /bin/web\n}\nvrrp_script web"}, damage: []string{"vrrp_script web {\n    script /bin/web\n}", ""}},
		"script keyword":           {damage: []string{"script /bin/web", "scrpt /bin/web"}},
		"script path":              {damage: []string{"/bin/web", "/bin/wbe"}},
		"script user":              {damage: []string{"/bin/web", "/bin/web\nuser rot"}},
		"script_user":              {damage: []string{"script_user root", "script_user rot"}},
		"script security":          {damage: []string{"script_user root", "enable_script_security"}},
		"script weight":            {damage: []string{"weight -20", "wieght -20"}},
		"url":                      {damage: []string{"tcp://", "tpc://"}},
		"file name":                {damage: []string{"drain weight", "drian weight"}},
		"file line weight":         {damage: []string{"weight -7", "weight o7"}},
		"file line keyword":        {damage: []string{"weight -7", "wieght -7"}},
		"file keyword":             {damage: []string{"file /run", "fiel /run"}},
		"file weight":              {damage: []string{"weight 0", "weight o"}},
		"process name":             {damage: []string{"        proxy", "        porxy"}},
		"process keyword":          {damage: []string{"process haproxy", "proces haproxy"}},
		"bfd name":                 {damage: []string{"        uplink", "        uplnk"}},
		"bfd neighbour":            {damage: []string{"10.0.0.254", "10.0.0.2544"}},
		"weighted interface":       {damage: []string{"eth1 weight", "eht1 weight"}},
		"interface list":           {damage: []string{"track_interface {", "track_interfce {"}},
		"track_checks":             {damage: []string{"track_checks", "track_cheks"}},
		"policy keyword":           {damage: []string{ofA, "fencing quorum"}},
		"policy value":             {damage: []string{ofA, "fencing_policy qourum"}},
		"policy in a comment":      {damage: []string{ofA, "#keepmesh: fencing_polcy quorum"}},
		"policy in global_defs":    {damage: []string{ofA, "", "script_user root", "script_user root\nfencing_policy quorum"}},
		"name after the keyword":   {damage: []string{"track_script { # of A\n        web", "track_script web {"}},
		"missing include":          {damage: []string{ofA, "include fencing.cnof"}},
		"weight in a group":        {damage: []string{"    sync_group_tracking_weight\n", ""}},
		"group policy":             {damage: []string{ofG, "fencing_policy qourum"}},
		"group policy in a member": {damage: []string{ofG, "", "virtual_router_id 53", "virtual_router_id 53\nfencing_polcy quorum"}},
		"group script":             {damage: []string{"        wan\n", "        wna\n"}},
		"group script list":        {damage: []string{"track_script { # of G", "track_scrpt {"}},
		"group interface":          {damage: []string{"eth2", "eht2"}},
		"group weights":            {damage: []string{"sync_group_tracking_weight", "sync_group_traking_weight"}},
		"group block":              {damage: []string{"vrrp_sync_group", "vrrp_snyc_group"}},
		"member of renamed group":  {applied: []string{"group G", "group H"}, damage: []string{"        C\n", "        c\n"}},
		"renamed instance":         {applied: []string{"instance A", "instance Z"}, damage: []string{"        web\n", "        wbe\n"}},
		"edit of another block":    {applied: []string{"virtual_router_id 53", "virtual_router_id 53\npriority 7"}, damage: []string{"/bin/web", "/bin/wbe"}},
		"edit of a kept check":     {applied: []string{"weight -20", "weight -30"}, damage: []string{"        load\n", "        laod\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			now, f := followGuarded(t, slices.Concat(c.applied, c.damage)...)
			if f.Refused != nil || len(f.Kept) == 0 {
				t.Fatalf("got %+v, want a kept part", f)
			}
			want, _ := readGuarded(t, c.applied...)
			if changes := Diff(want, now); len(changes) > 0 || len(now.IneffectiveChecks) > 0 {
				t.Errorf("the error changes %v, and disables %v", changes, now.IneffectiveChecks)
			}
			if got, want := now.Instances[1].TrackScripts[0].Weight, want.Instances[1].TrackScripts[0].Weight; got != want {
				t.Errorf("B tracks its script with the weight %d, want %d", got, want)
			}
		})
	}
}

func TestGuardCanBeRemovedBesideAnErrorElsewhere(t *testing.T) {
	edit := []string{"        web\n", "", "/bin/web", "/bin/gone", "fencing_policy quorum # of A", "", "virtual_router_id 53", "virtual_router_id 53\nnonsense 5"}
	now, f := followGuarded(t, edit...)
	if a := now.Instances[0]; f.Refused != nil || len(f.Kept) > 0 || len(a.TrackScripts) > 0 || a.FencingPolicy != "" {
		t.Errorf("got %+v, the scripts %v and the policy %q", f, a.TrackScripts, a.FencingPolicy)
	}
}

func TestStrayBraceThatCutsOffAGuardRefusesTheReload(t *testing.T) {
	if _, f := followGuarded(t, "    sync_group_tracking_weight", "}\n"); f.Refused == nil {
		t.Errorf("got %+v", f)
	}
}

func TestKeptInstanceTracksARenamedBFDSession(t *testing.T) {
	now, _ := followGuarded(t, "bfd_instance uplink", "bfd_instance uplnk")
	if lines := now.Instances[0].TrackBFDs; len(now.BFDs) != 1 || len(lines) != 1 || lines[0].Name != now.BFDs[0].Name {
		t.Errorf("A tracks %v of %d sessions", lines, len(now.BFDs))
	}
}
