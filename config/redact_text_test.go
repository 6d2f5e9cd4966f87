package config

import (
	"strings"
	"testing"
)

func TestTextLosesOnlyTheArgumentsOfCommands(t *testing.T) {
	const public = "@lb1 priority 100\nurl {\n"
	for _, secret := range []string{
		"@lb1 notify_master \"/bin/x hunter2\"", "#script \"/bin/x hunter2\"", "vrrp_script a { url http://a/?hunter2 }",
		"$PASSWORD=hunter2", "$COMMAND=/bin/x \\\nhunter2", "${KEYWORD} \"/bin/x hunter2\"",
	} {
		got := TextWithoutArguments(public + secret + "\n" + public)
		if strings.Contains(got, "hunter2") || strings.Count(got, public) != 2 {
			t.Errorf("%q gives %q", secret, got)
		}
	}
}
