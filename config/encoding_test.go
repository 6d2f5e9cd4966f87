package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// in16 encodes text in UTF-16, as Notepad and PowerShell save it.
func in16(order binary.ByteOrder, text string) string {
	b := []byte{}
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, 0, 0)
		order.PutUint16(b[len(b)-2:], unit)
	}
	return string(b)
}

const meshText = "# the mesh\nmesh {\n    cluster_name edge\n    node_name lb1\n    bind 127.0.0.1\n    join { 127.0.0.1 127.0.0.2 }\n    bootstrap_expect 3\n    encrypt_key_file /etc/keepmesh/key\n}\n"

// keepalived never reads mesh.conf, so the file can be read as it looks in its author's editor.
func TestMeshConfAsWindowsProgramsSaveIt(t *testing.T) {
	for name, text := range map[string]string{
		"a byte-order mark":       "\ufeff" + meshText,
		"Windows":                 "\ufeff" + strings.ReplaceAll(meshText, "\n", "\r\n"),
		"old Macs":                strings.ReplaceAll(meshText, "\n", "\r"),
		"no end of the last line": strings.TrimSuffix(meshText, "\n"),
		"UTF-16":                  in16(binary.LittleEndian, "\ufeff"+meshText),
		"big-endian UTF-16":       in16(binary.BigEndian, "\ufeff"+meshText),
		"blanks of a web page":    strings.ReplaceAll(meshText, "    ", "\u00a0 \u00a0 "),
		"zero-width blanks":       strings.ReplaceAll(meshText, "edge", "\u200bedge"),
	} {
		path := filepath.Join(t.TempDir(), "mesh.conf")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		m, problems := Inspect(path, Options{})
		if m == nil || len(problems) > 0 || m.ClusterName != "edge" || len(m.Join) != 2 {
			t.Errorf("%s: %+v %v", name, m, problems)
		}
	}
}

func TestUTF16WithoutItsMarkIsRefused(t *testing.T) {
	for encoding, text := range map[string]string{
		"UTF-16LE": in16(binary.LittleEndian, meshText),
		"UTF-16BE": in16(binary.BigEndian, meshText),
	} {
		files := []BundleFile{{Path: "main", Text: "include part\n"}, {Path: "part", Text: text}}
		for _, main := range []string{"main", "part"} {
			_, mesh, problems := LoadEitherFrom(Bundle{Name: main, Files: files}, Options{})
			isRefused := len(problems) > 0 && problems[0].Severity == Error && strings.Contains(problems[0].String(), "iconv -f "+encoding)
			if mesh != nil || !isRefused {
				t.Errorf("%s, read from %s: %v", encoding, main, problems)
			}
		}
	}
}

func TestTextWithoutAMarkIsUnchanged(t *testing.T) {
	for _, raw := range []string{"", "a", "\xff", "caf\xe9", "\ufeffa"} {
		if text, was16 := Text(raw); text != raw || was16 {
			t.Errorf("%q became %q, %t", raw, text, was16)
		}
	}
}

func TestKeepalivedConfWithNULBytes(t *testing.T) {
	const text = "vrrp_instance VI {\n    interface eth0\n    virtual_router_id 5\n    virtual_ipaddress {\n        10.0.0.1\n        10.0.0.2\n    }\n}\n"
	for name, c := range map[string]struct {
		text, says string
		addresses  int
	}{
		"after a power failure": {text + strings.Repeat("\x00", 300), "1:9:1 warning", 2},
		"without a line's end":  {strings.TrimSuffix(text, "\n") + "\x00\x00\n", "1:8:2 warning", 2},
		"in the text":           {strings.Replace(text, "10.0.0.2", "10.0.0.2\x00\x00 dev eth1", 1), "1:6:17 error", 2},
		"of UTF-16":             {in16(binary.LittleEndian, "\ufeff"+text), "1:1:1 warning", 2},
	} {
		cfg, problems := Load(Bundle{Name: "1", Files: []BundleFile{{Path: "1", Text: c.text}}}, Options{})
		if cfg == nil || len(problems) != 1 || problems[0].Pos.String()+" "+problems[0].Severity.String() != c.says {
			t.Errorf("%s: %v", name, problems)
			continue
		}
		if len(cfg.Instances) != 1 || len(cfg.Instances[0].VIPs) != c.addresses {
			t.Errorf("%s: read as %+v", name, cfg.Instances)
		}
		if _, again := Load(cfg.Bundle, Options{}); (len(again) > 0) != (problems[0].Severity == Error) {
			t.Errorf("%s: a node that receives the bundle sees %v", name, again)
		}
	}
}

func TestNamesInLatin1AreDecoded(t *testing.T) {
	const text = `vrrp_script café {
    script /bin/true
}
track_file é {
    file /run/weight
}
vrrp_sync_group gré {
    group {
        VIé
    }
}
vrrp_instance VIé {
    interface eth0
    virtual_router_id 5
    virtual_ipaddress {
        10.0.0.1
    }
    track_script {
        café
    }
}
virtual_server 10.0.0.1 80 {
    real_server 10.0.0.2 80 {
        FILE_CHECK {
            track_file é
        }
    }
}
`
	want, wantProblems := Load(bundleOf(text), Options{})
	got, problems := Load(bundleOf(strings.ReplaceAll(text, "é", "\xe9")), Options{})
	if changes := Diff(want, got); len(changes) > 0 || len(problems) != len(wantProblems) {
		t.Errorf("got the changes %v and the problems %v, want none and %v", changes, problems, wantProblems)
	}
}
