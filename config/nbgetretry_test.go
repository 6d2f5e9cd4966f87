package config

import "testing"

func TestNbGetRetryInATCPCheckIsAWarning(t *testing.T) {
	const text = "virtual_server 10.0.0.1 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 10.0.0.2 80 {\nTCP_CHECK {\nnb_get_retry 3\n}\n}\n}\n"
	_, problems := Load(Bundle{Name: "k", Files: []BundleFile{{Path: "k", Text: text}}}, Options{})
	if len(problems) != 1 || problems[0].Severity != Warning || problems[0].Hint != "write retry instead" || KeepalivedCode(problems) != 5 {
		t.Errorf("keepalived's exit code would be %d:\n%s", KeepalivedCode(problems), problemLines(problems))
	}
}
