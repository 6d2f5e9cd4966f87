package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestEachValueIsWritten gives every keyword whose row can be written a value,
// and looks for it in the effective configuration.
func TestEachValueIsWritten(t *testing.T) {
	around := maps.Clone(surroundings)
	around["vrrp_instance/auth_hmac"] = fmt.Sprintf(around["vrrp_instance"], "auth_hmac {\nkey 1 "+strings.Repeat("k", 32)+"\nactive_key 1\n%s\n}")
	around["vrrp_script"] = "vrrp_script s {\nscript /bin/true\nurl https://127.0.0.1/\n%s\n}\n"
	const rs = "virtual_server/real_server/"
	around[rs+"FILE_CHECK"] = "track_file abc {\nfile /f\n}\n" + strings.Replace(around[rs+"FILE_CHECK"], "%s", "track_file abc\n%s", 1)
	around[rs+"BFD_CHECK"] = "bfd_instance abc {\nneighbor_ip 10.0.0.9\n}\n" + strings.Replace(around[rs+"BFD_CHECK"], "%s", "name abc\n%s", 1)
	written := map[*Keyword]bool{}
	var note func(block *entry)
	note = func(block *entry) {
		for _, e := range block.body {
			written[block.has[strings.TrimPrefix(e.key, "#keepmesh: ")]] = true
			note(e)
		}
	}
	root, count := theTable().section["root"], 0
	for i := range theTable().rows {
		k := &theTable().rows[i]
		if k.value.read == nil || strings.HasSuffix(k.Section, "/host") { // a host is written as a separate checker
			continue
		}
		if k.Name == "script_escapes" { // it says how the text is read, and is not part of the model
			continue
		}
		count++
		text := around[k.Section]
		if k.Name == "vrf" { // vrf replaces the interface
			text = strings.Replace(text, "interface eth0\n", "", 1)
		}
		words := strings.FieldsFunc(k.Args, func(r rune) bool { return strings.ContainsRune("| []", r) })
		for _, value := range slices.Concat(probes, words, []string{"224.0.0.99", "0.0.0.0:7981", "ff02::99", "caseless", "/ca.pem", "200", strings.Repeat("0a", 16)}) {
			if written[k] {
				break
			}
			if !strings.ContainsAny(value, "{}") {
				c, _ := Load(bundleOf(fmt.Sprintf(text, needs[k.Name]+k.Name+" "+value)), Options{})
				note(&entry{body: c.entries(), has: root})
			}
		}
		if !written[k] {
			t.Errorf("%s/%s is not in the effective configuration: name it in dump.go, or where its block is written", k.Section, k.Name)
		}
	}
	if count < 200 {
		t.Errorf("only %d keywords", count)
	}
}

// needs maps a keyword to the statements that it depends on.
var needs = map[string]string{
	"key":         "certificate /a.pem\n",
	"unicast_ttl": "unicast_peer {\n10.0.0.9\n}\n", "old_unicast_checksum": "unicast_peer {\n10.0.0.9\n}\n", "vrf": "unicast_peer {\n10.0.0.9\n}\nunicast_src_ip 10.0.0.8\n", "check_unicast_src": "unicast_peer {\n10.0.0.9\n}\n", "vmac_xmit_base": "use_vmac\n", "ops": "protocol UDP\n",
	"sorry_server_inhibit": "sorry_server 10.1.0.9 80\n", "sorry_server_lvs_method": "sorry_server 10.1.0.9 80\n",
}
