package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// planted stands for a secret. It is hexadecimal and fits into auth_pass, so any keyword accepts it.
const planted = "5ec2e7"

// plantedValues has valid and malformed values for each kind of secret. % is the secret.
var plantedValues = map[secretKind][]string{
	secretPassword: {"%", `"a %"`, "a %", `"%`, "1 %%%%%%", "2 %%%%%%", "2 hex:%", "%%%%%% %%%%%%"},
	secretPayload:  {"%", "00 %", "x%"},
	secretProcess:  {"/bin/x %", `"/bin/x %"`, `/bin/x "'%"`},
	secretCommand: {
		`"/bin/x %"`, `'/bin/x %'`, "/bin/x %", "/bin/x root %", `"/bin/x" "%"`, `"/bin/x '%"`, `"/bin/x %`, `"'/bin/x %'"`,
		`"A=% /bin/x"`, "A=% /bin/x", `"/bin/x -H "Token: %""`, "https://h/%", "https://h/% a",
		"\"/bin/x \\\n--token=%\"", "/bin/x \\\nhttps://h/%",
	},
	secretURL: {"/a?b=%", "http://h/a?%", "http://u:%@h/", `"http://h/#%"`, "/a?b= %", `"/a HTTP/1.0\r\nToken: %"`, `"/it's?%"`},
	secretCloud: {
		`exec "/bin/x %"`, "exec /bin/x %", "exec /bin/x root %", `exec "/bin/x '%"`, "hetzner %", "hetzner token %", `aws credentials "a %"`,
		"aws endpoint https://u:%@h", "aws metadata http://h/?%", "hetzner endpoint https://h/?a=%", "hetzner metadata http://%@h",
	},
}

// publicKeywords take free text that is a name, a path or a pattern. Every reader may see it.
var publicKeywords = strings.Fields(`
	bfd_process_name bind_if ca certificate checker_process_name config_save_dir dbus_no_interface_name
	dbus_service_name default_interface gate_interfaces helo_name include_check instance interface
	iproute_etc_dir iproute_usr_dir json_dump_file lvs_notify_fifo lvs_process_name lvs_sync_daemon
	lvs_sync_daemon_interface name net_namespace nftables nftables_ipvs notification_email_from notify_fifo
	persistence_engine process_name regex reload_check_config reload_file reload_time_file require_reply
	router_id script_user smtp_helo_name smtp_server sni_name snmp_name snmp_socket spread state_dump_file
	stats_dump_file tmp_config_directory use_ipvlan use_vmac user virtualhost vmac_addr_prefix vmac_prefix
	vrrp_ipsets vrrp_iptables vrrp_notify_fifo vrrp_process_name SSL/key
`)

// placed returns a configuration with a statement in the keyword's section, and one without it.
func placed(k *Keyword, statement string) (with, without string) {
	frame := surroundings[k.Section]
	switch k.Section {
	case "vrrp_instance/auth_hmac":
		frame = fmt.Sprintf(surroundings["vrrp_instance"], "auth_hmac {\nkey 1 "+strings.Repeat("k", 32)+"\nactive_key 1\n%s\n}")
	case "vrrp_instance/authentication":
		frame = fmt.Sprintf(frame, "auth_type PASS\nauth_pass a\n%s")
	case "vrrp_track_process":
		frame = "vrrp_track_process P {\n%s\nprocess foo\n}\n"
	case "vrrp_script":
		frame = strings.Replace(frame, "interface eth0", "interface eth0\ntrack_script {\nS\n}", 1)
	}
	return strings.Replace(frame, "%s", statement, 1), strings.Replace(frame, "%s", "", 1)
}

// bareMachine has no programs, and no account except root.
var bareMachine = Options{NodeID: "lb1", Scripts: fstest.MapFS{}, User: func(user, group string) error {
	if user != "root" || group != "" {
		return fmt.Errorf("there is no %s:%s", user, group)
	}
	return nil
}}

// shownToReaders returns the problems of a configuration and its redacted differences from another.
func shownToReaders(text, other string) (lines []string) {
	_, problems := Load(bundleOf(text), bareMachine)
	for _, p := range problems {
		lines = append(lines, p.String())
	}
	a, _ := Load(bundleOf(text), Options{NodeID: "lb1"})
	b, _ := Load(bundleOf(other), Options{NodeID: "lb1"})
	for _, change := range slices.Concat(Diff(a, b), Diff(b, a)) {
		if !change.IsPassword() {
			lines = append(lines, change.WithoutArguments().String())
		}
	}
	return lines
}

func expectNoSecret(t *testing.T, k *Keyword, statement string) {
	t.Helper()
	for _, line := range shownToReaders(placed(k, statement)) {
		if strings.Contains(line, planted) {
			t.Errorf("%q in %s is shown as %s", statement, k.Section, line)
		}
	}
}

func TestNoKeywordRevealsItsSecret(t *testing.T) {
	for _, k := range Keywords() {
		for _, value := range plantedValues[k.value.secret] {
			statement := k.Name + " " + strings.ReplaceAll(value, "%", planted)
			for _, prefix := range []string{"", "@lb1 ", "#keepmesh: "} {
				expectNoSecret(t, &k, prefix+statement)
			}
			expectNoSecret(t, &k, "$S="+planted+"\n"+k.Name+" "+strings.ReplaceAll(value, "%", "${S}"))
		}
	}
}

func TestMisplacedLinesRevealNoSecret(t *testing.T) {
	for _, k := range Keywords() {
		takesEveryWordAsAName := slices.Contains([]string{"group", "interfaces", "notification_email"}, k.Name)
		if k.lines != nil && !takesEveryWordAsAName {
			expectNoSecret(t, &k, k.Name+" {\nnotify \"/bin/x "+planted+"\"\nauth_pass "+planted+"\n}")
		}
	}
	for section, statements := range map[string][]string{
		"root":                                {"~LST(p, a %) $p", `vrrp_script s script "/bin/x %"` + "\nweight x", "$A-B=%"},
		"vrrp_instance":                       {"authentication auth_pass % {\nx\n}", "priority 1 auth_pass %", "auth_pass %"},
		"vrrp_instance/authentication":        {"auth_pass=%", "auth_pass:%", "auth_pass\u00a0%", "auth_pas %", "auth_type PASS auth_pass %"},
		"virtual_server/real_server/HTTP_GET": {"url /a?%", "url path /a?% {\n}"},
	} {
		for _, statement := range statements {
			expectNoSecret(t, &Keyword{Section: section}, strings.ReplaceAll(statement, "%", planted))
		}
	}
}

// A new keyword that stores free text fails here, until it is declared as secret or as public.
func TestEveryKeywordWithFreeTextIsClassified(t *testing.T) {
	for _, k := range Keywords() {
		if k.word || k.block() {
			continue
		}
		isStored := slices.ContainsFunc([]string{"%", "/%", "http://h/?%", "exec /%", "2 %%%%%%"}, func(value string) bool {
			text, _ := placed(&k, k.Name+" "+strings.ReplaceAll(value, "%", planted))
			if text == "" {
				t.Fatalf("the section %s is missing from surroundings", k.Section)
			}
			model, _ := Load(bundleOf(text), Options{NodeID: "lb1"})
			var written strings.Builder
			model.WriteEffective(&written)
			return strings.Contains(written.String(), planted)
		})
		isSecret := k.value.secret != noSecret
		isPublic := slices.Contains(publicKeywords, k.Name) || slices.Contains(publicKeywords, k.Section+"/"+k.Name)
		if isStored && !isSecret && !isPublic {
			t.Errorf("%s in %s takes free text; give its codec a secretKind, or add it to publicKeywords", k.Name, k.Section)
		}
		if isSecret && (!isStored || len(plantedValues[k.value.secret]) == 0) {
			t.Errorf("the tests plant no secret in %s/%s", k.Section, k.Name)
		}
	}
}

// Nodes have stored the keys of accepted errors. With another key, an upgrade would make an error new.
func TestOmittingASecretKeepsTheKeyOfAProblem(t *testing.T) {
	_, problems := Load(bundleOf(fmt.Sprintf(surroundings["vrrp_instance"], "notify /bin/x a b\nauth_pass=c")), bareMachine)
	keys := each(problems, Problem.Key)
	for _, want := range []string{
		"vrrp_instance A\nnotify\nthere is no a:b, the script will not be run",
		"vrrp_instance A\nauth_pass=c\nunknown keyword, ignored",
	} {
		if !slices.Contains(keys, want) {
			t.Errorf("the keys %q lack %q", keys, want)
		}
	}
}
