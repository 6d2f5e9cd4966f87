package takeover

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestTakeoverRefusesToRunAnotherFileThanKeepalived(t *testing.T) {
	const own = "/opt/etc/keepalived/keepalived.conf"
	help := map[string]string{"--help": "  -f, --use-file=FILE   Use the specified configuration file\n      default '" + own + "'\n"}
	version := map[string]string{"--version": "Keepalived v2.0.19\nconfigure options: --with-default-config-file=" + own + " --enable-json\n"}
	text := hostFile{text: "global_defs {\n}\n", mode: 0o644}
	for name, c := range map[string]struct {
		usage            map[string]string
		file             hostFile
		options, refusal string
	}{
		"a prefix":              {usage: help, file: text, refusal: "-f " + own},
		"an older release":      {usage: version, file: text, refusal: "-f " + own},
		"the file is missing":   {usage: help},
		"the file is a link":    {usage: help, file: hostFile{link: "../../.." + config.DefaultFile}},
		"the option was added":  {usage: help, file: text, options: "-f " + own},
		"an option for another": {usage: help, file: text, options: "-f " + config.DefaultFile, refusal: "nothing was done"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, "")
			h.usage, h.anyway = c.usage, c.options == ""
			h.put(own, c.file)
			h.put("/proc/42/cmdline", hostFile{text: "keepalived\x00-n\x00", mode: 0o644})
			h.put("/etc/default/keepalived", hostFile{text: `ARGS="` + c.options + `"`, mode: 0o644})
			if c.refusal != "" {
				h.expect(t, h.forward(), c.refusal, "keepalived", 0)
			} else {
				h.expect(t, h.forward(), "", "keepmesh", 1)
			}
		})
	}
}
