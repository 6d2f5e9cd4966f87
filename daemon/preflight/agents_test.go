package preflight

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

// The files are those of the packages of Debian 12.
func TestAgentsOfCloudsAreFound(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	process := func(words ...string) *fstest.MapFile { return file(strings.Join(words, "\x00") + "\x00") }
	const google = "[Daemons]\nnetwork_daemon = true\n\n[IpForwarding]\nip_aliases = true\n\n[NetworkInterfaces]\nip_forwarding = true\nsetup = true\n"
	for name, c := range map[string]struct {
		root fstest.MapFS
		want string
	}{
		"nothing": {fstest.MapFS{"proc/1/cmdline": process("/sbin/init"), "etc/waagent.conf": file("Provisioning.MonitorHostName=y\n")}, ""},
		"AWS":     {fstest.MapFS{"run/amazon-ec2-net-utils/lock": file("")}, "amazon-ec2-net-utils adds"},
		"AWS, masked": {fstest.MapFS{
			"run/amazon-ec2-net-utils/lock":                   file(""),
			"etc/systemd/system/refresh-policy-routes@.timer": {Mode: fs.ModeDevice | fs.ModeCharDevice},
		}, ""},
		"Google":             {fstest.MapFS{"proc/77/cmdline": process("/usr/bin/google_guest_agent"), "etc/default/instance_configs.cfg": file(google)}, "google-guest-agent makes"},
		"Google, since 2025": {fstest.MapFS{"proc/77/cmdline": process("/usr/bin/google_guest_agent_manager")}, "google-guest-agent makes"},
		"Google, off": {fstest.MapFS{
			"proc/77/cmdline": process("/usr/bin/google_guest_agent"), "etc/default/instance_configs.cfg": file(strings.Replace(google, "ip_forwarding = true", "ip_forwarding = false", 1)),
		}, ""},
		"Azure":           {fstest.MapFS{"proc/9/cmdline": process("python3", "-u", "/usr/sbin/waagent", "-daemon"), "etc/waagent.conf": file("# y\nProvisioning.MonitorHostName=y\n")}, "waagent restarts"},
		"Azure, off":      {fstest.MapFS{"proc/9/cmdline": process("python3", "-u", "/usr/sbin/waagent", "-daemon"), "etc/waagent.conf": file("Provisioning.MonitorHostName=n\n")}, ""},
		"cloud-init":      {fstest.MapFS{"run/cloud-init/enabled": file(""), "run/cloud-init/cloud-id": file("azure\n"), "etc/cloud/cloud.cfg": file("# network: {config: disabled}\nusers:\n")}, "cloud-init writes"},
		"elsewhere":       {fstest.MapFS{"run/cloud-init/enabled": file(""), "run/cloud-init/cloud-id": file("hetzner\n")}, ""},
		"cloud-init, off": {fstest.MapFS{"run/cloud-init/enabled": file(""), "etc/cloud/cloud.cfg.d/99.cfg": file("network:\n  config: disabled\n")}, ""},
		"Red Hat":         {fstest.MapFS{"etc/systemd/system/timers.target.wants/nm-cloud-setup.timer": file("")}, "nm-cloud-setup gives"},
		"SUSE":            {fstest.MapFS{"etc/systemd/system/timers.target.wants/cloud-netconfig.timer": file("")}, "cloud-netconfig gives"},
		"SUSE, off": {fstest.MapFS{
			"etc/systemd/system/timers.target.wants/cloud-netconfig.timer": file(""), "etc/sysconfig/network/ifcfg-eth0": file("BOOTPROTO='dhcp'\nCLOUD_NETCONFIG_MANAGE='no'\n"),
		}, ""},
	} {
		got := Agents(c.root)
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want) || !strings.Contains(got[0], "To prevent that, ")) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
