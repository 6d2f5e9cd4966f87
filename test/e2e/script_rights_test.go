package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// rightsSetup prepares a host with the given line in /etc/passwd. The user "remote" is known only
// to NSS, and each file in /run/s records the credentials that it runs with.
const rightsSetup = `set -e
mkdir /run/s /run/userdb; mkdir -m 777 /run/ran; cd /run/s
printf '%s\n' root:x:0:0::/:/bin/sh toor:x:0:0::/:/bin/sh app:x:7001:7001::/:/bin/sh "$1" > passwd
printf '%s\n' root:x:0: app:x:7001: extra:x:7002:app > group
printf '%s\n' 'passwd: files systemd' 'group: files systemd' > nsswitch.conf
echo '{"userName":"remote","uid":7005,"gid":7005}' > /run/userdb/remote.user
for f in passwd group nsswitch.conf; do mount --bind $f /etc/$f; done
cat > safe <<'END'
#!/bin/sh
while read -r key ids; do case $key in Uid:|Gid:|Groups:) all="$all $key $ids"; esac; done < /proc/$$/status
echo $1 $all >> /run/ran/log
[ $1 != fifo ] || exec sleep 600 # at its stop, keepalived signals process 1 in place of a reader that has exited
END
install -m 666 /dev/null /run/ran/log
chmod 755 safe; install -o app safe owned; install -m 775 -g app safe writable; install -m 4757 safe setuid
install -m 700 safe private; ln -s safe link; chown -h app link
`

// rightsScripts returns checks, notify and FIFO scripts under the default user, and with isFull also a check
// and a notify script for each combination of user and file.
func rightsScripts(isFull bool) string {
	users, files := []string{""}, []string{"safe", "owned"}
	if isFull {
		users = append(users, "root", "toor", "app", "app root", "app extra", "app absent", "absent", "0", "remote")
		files = append(files, "writable", "setuid", "private", "link")
	}
	var conf strings.Builder
	vrid := 1
	for _, user := range users {
		for _, file := range files {
			name := file + "-" + strings.ReplaceAll(user, " ", "-")
			userLine := ""
			if user != "" {
				userLine = "user " + user
			}
			fmt.Fprintf(&conf, "vrrp_script %s {\n script \"/run/s/%s check-%[1]s\"\n %[3]s\n interval 100\n weight 1\n}\n", name, file, userLine)
			body := fmt.Sprintf("track_script {\n %s\n }\n notify_master \"/run/s/%s notify-%[1]s\" %[3]s", name, file, user)
			vrid++
			conf.WriteString(quick(fmt.Sprint("VI_", vrid), vrid, 100, body, fmt.Sprintf("10.9.1.%d", vrid)))
		}
	}
	return conf.String() + `global_defs {
 vrrp_notify_fifo /run/fifo
 vrrp_notify_fifo_script "/run/s/safe fifo"
}
` + quick("last", 1, 1, `notify_master "/run/s/safe last" root`, "10.9.1.1")
}

// Each script runs with the same credentials as under keepalived, or under neither daemon.
func TestScriptRightsMatchKeepalived(t *testing.T) {
	t.Parallel()
	if text, _ := os.ReadFile("/proc/self/setgroups"); string(text) == "deny\n" {
		testnet.Missing(t, "scripts of other users need root", os.ErrPermission)
	}
	const (
		defaultUser = "keepalived_script:x:7003:7003::/:/bin/sh"
		secure      = "enable_script_security\n"
		// keepalived 2.2.7 terminates itself if these have another user than root.
		lifeCycle = "startup_script \"/run/s/safe startup\"\nshutdown_script \"/run/s/owned shutdown\""
	)
	for name, c := range map[string]struct {
		account, before, after string
		isFull                 bool
	}{
		"no settings":              {after: lifeCycle, isFull: true},
		"security without a user":  {before: secure, after: lifeCycle, isFull: true},
		"security as root":         {before: secure + "script_user root", after: lifeCycle},
		"keepalived_script":        {before: secure, account: defaultUser},
		"misspelt user":            {before: "script_user ap", after: lifeCycle, account: defaultUser},
		"misspelt group":           {before: secure + "script_user app absent"},
		"root after a misspelling": {before: "script_user ap\nscript_user root"},
		"root below the scripts":   {after: "script_user root", account: defaultUser},
		"two script users":         {before: "script_user remote", after: "script_user root"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			w.run(h, "sh", "-c", rightsSetup, "setup", c.account)
			w.run(h, "getent", "passwd", "remote") // needs libnss-systemd
			conf := "global_defs {\n" + c.before + "\n}\n" + rightsScripts(c.isFull) + "global_defs {\n" + c.after + "\n}\n"
			want := w.credentialsOfScripts(h, w.keepalived(h, conf))
			got := w.credentialsOfScripts(h, w.keepmesh(h, conf))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("scripts and their credentials (-keepalived +keepmesh):\n%s", diff)
			}
		})
	}
}

// credentialsOfScripts stops a daemon once its scripts have run, and returns and clears their log.
func (w *world) credentialsOfScripts(h *lab.Host, daemon *lab.Proc) []string {
	read := func() []string {
		lines := strings.Split(w.text(h, "/run/ran/log", "last"), "\n")
		slices.Sort(lines)
		return slices.Compact(lines)
	}
	for count := 0; count < len(read()); w.pass(2 * time.Second) {
		count = len(read())
	}
	w.stop(daemon)
	defer w.run(h, "sh", "-c", ": > /run/ran/log; rm -f /run/fifo")
	return read()
}
