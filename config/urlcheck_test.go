package config

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// loadCheck loads a tracked vrrp_script on a host that has no files and no users.
func loadCheck(body string) (*Config, string) {
	opt := bench()
	opt.Scripts = fstest.MapFS{}
	opt.User = func(string, string) error { return errors.New("no such user") }
	c, problems := Load(bundleOf("global_defs {\nenable_script_security\n}\nvrrp_script c {\n"+body+"\n}\n"+
		"vrrp_instance A {\ninterface eth0\nvirtual_router_id 5\ntrack_script {\nc\n}\nvirtual_ipaddress {\n10.0.0.5/24\n}\n}\n"), opt)
	problems = slices.DeleteFunc(problems, func(p Problem) bool { return p.Severity == Note })
	return c, strings.Join(each(problems, Problem.String), "\n")
}

func TestURLCheckNeedsNoScriptOrUser(t *testing.T) {
	for body, want := range map[string]URLCheck{
		"url tcp://[::1]:5432\ninterval 0.1\ntimeout 0.1":                        {URL: "tcp://[::1]:5432"},
		"script /missing\nuser missing\n#keepmesh: url http://db_1.test/a?b=c&d": {URL: "http://db_1.test/a?b=c&d"},
		"#keepmesh: url http://localhost\ninterval 0.2\nscript /missing":         {URL: "http://localhost"},
		"url https://127.0.0.1:6443/readyz\ntls_verify off\nhost_header k8s.test:6443\nstatus_code 200-204 401": {
			URL: "https://127.0.0.1:6443/readyz", Insecure: true, Host: "k8s.test:6443", Status: []StatusRange{{200, 204}, {401, 401}},
		},
	} {
		c, problems := loadCheck(body)
		if problems != "" || len(c.Instances[0].TrackScripts) != 1 || !reflect.DeepEqual(c.Scripts[0].Check, want) {
			t.Fatalf("%q gives %+v\n%s", body, c.Scripts, problems)
		}
		var text strings.Builder
		if err := c.WriteEffective(&text); err != nil {
			t.Fatal(err)
		}
		again, _ := Load(bundleOf(text.String()), bench())
		if !reflect.DeepEqual(again.Scripts[0].Check, want) || strings.Contains(body, "script") != strings.Contains(text.String(), " script ") {
			t.Errorf("%q is written as\n%s", body, &text)
		}
	}
}

func TestURLCheckProblems(t *testing.T) {
	for body, want := range map[string]string{
		"url":                                           "has no value",
		"url 127.0.0.1:80":                              "is not a valid URL",
		"url ftp://a/":                                  "does not start with http://",
		"url http:///a":                                 "has no host",
		"url http://a:0/":                               "invalid host or port",
		"url http://a:65536/":                           "invalid host or port",
		"url http://10.0.0.256/":                        "invalid host or port",
		"url tcp://a":                                   "has no port",
		"url tcp://a:1/b":                               "has a path",
		`url "http://a/b c"`:                            "contains a space",
		"url http://a/ secret":                          "takes one URL",
		"url http://me:secret@a/":                       "contains a user or password",
		"url http://me:secret%@a/":                      "is not a valid URL",
		"url http://a/\ninterval 0.05":                  "0.05 is too short for a url",
		"url http://a/\ntimeout 0.01":                   "0.01 is too short for a url",
		"url http://a/\nstatus_code 99":                 "is not a status code",
		"url http://a/\nhost_header a/b":                "is not a valid host",
		"url http://a/\ntls_verify off":                 "has no effect without an https url",
		"url http://a/\nuser root":                      "has no effect without a script",
		"url tcp://a:1\nstatus_code 200":                "has no effect without an http or https url",
		"url https://a/\ncertificate /a.pem":            "there is no file /a.pem",
		"url https://a/\nkey /a.key":                    "has no effect without a certificate",
		"url http://a/\ncertificate /a.pem":             "has no effect without an https url",
		"url https://a/\ntls_ca ca.pem":                 "is not an absolute path",
		"url https://a/\ntls_ca /ca.pem":                "there is no file /ca.pem",
		"url https://a/\ntls_ca /a.pem\ntls_verify off": "has no effect with tls_verify off",
		"script /a\ninterval 0.2":                       "not a whole number of seconds",
	} {
		if _, problems := loadCheck(body); !strings.Contains(problems, want) || strings.Contains(problems, "secret") {
			t.Errorf("%q gives %q, want %q", body, problems, want)
		}
	}
}
