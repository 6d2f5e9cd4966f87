package config

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/urlscheme"
)

// minURLInterval is the lowest interval and timeout of a built-in check.
const minURLInterval = 100 * time.Millisecond

// URLCheck is the built-in check of a vrrp_script. The zero value means that there is none.
type URLCheck struct {
	URL      string        `json:"URL"`                // http, https, tcp or dns; never has a user or password
	Status   []StatusRange `json:"Status,omitempty"`   // the codes that pass; empty means 200 to 299
	Host     string        `json:"Host,omitempty"`     // the Host header; empty means the URL's host
	CAFile   string        `json:"CAFile,omitempty"`   // PEM; empty means the system's CAs
	CertFile string        `json:"CertFile,omitempty"` // the client certificate, PEM; empty means none
	KeyFile  string        `json:"KeyFile,omitempty"`  // its key; empty means that CertFile has it
	Insecure bool          `json:"Insecure,omitempty"` // tls_verify off
}

// Redacted returns the URL without its query, which may contain a token.
func (c *URLCheck) Redacted() string {
	text, _, _ := strings.Cut(c.URL, "?")
	return text
}

// BuiltIn reports whether the check uses its URL. Its Spec, if any, is then only for keepalived.
func (s *Script) BuiltIn() bool { return s.Check.URL != "" }

func urlKeywords() []Keyword {
	return section("vrrp_script", []Keyword{
		{Name: "url", Ours: true, Args: "URL", value: optional(func(d *decoder) *string { return &d.scr.Check.URL }, quote, withValue(checkURL)).holding(secretURL), Doc: &Doc{
			Meaning: "Makes the block a [built-in check](../checks.md#built-in-checks), which starts no program. If the block also has `script`, keepmesh uses the URL. " +
				"`interval`, `timeout`, `rise`, `fall`, `weight`, `init_fail` and `primary_only` work as for scripts, and the first two go down to 0.1 s. " +
				"`timeout` defaults to `interval`, and covers everything up to the end of the response header.",
			Values: "`http://HOST[:PORT][/PATH]`, `https://HOST[:PORT][/PATH]`, `tcp://HOST:PORT` or `dns://SERVER[:PORT]/NAME[?type=TYPE]`, without a user or password. " +
				"A DNS check passes on NOERROR. Its defaults are port 53 and type A, and the other types are AAAA, CNAME, DNSKEY, MX, NS, PTR, RRSIG, SOA, SRV and TXT",
			Default: "the block runs its `script`",
			Example: "url http://127.0.0.1:8008/primary",
		}},
		{Name: "status_code", Ours: true, Args: "CODE|FIRST-LAST...", value: shown(func(d *decoder) *[]StatusRange { return &d.scr.Check.Status }, statusText, withValue(checkStatus)), Doc: &Doc{
			Meaning: "The HTTP status codes with which a [url](#url) passes. Redirects are not followed.",
			Values:  "codes or ranges from 100 to 599",
			Default: "200 to 299",
			Example: "status_code 200-299 401",
		}},
		{Name: "host_header", Ours: true, Args: "HOST[:PORT]", value: optional(func(d *decoder) *string { return &d.scr.Check.Host }, quote, oneValue(hostHeader)), Doc: &Doc{
			Meaning: "The Host header and TLS server name for a [url](#url). The server's certificate may be for this name or for the URL's host.",
			Values:  "a host name or address, with an optional port",
			Default: "the host of the URL",
			Example: "host_header www.example.com",
		}},
		{Name: "tls_ca", Ours: true, Args: "FILE", value: tlsFile(func(d *decoder) *string { return &d.scr.Check.CAFile }), Doc: &Doc{
			Meaning: "The CA certificates that verify the server of an https [url](#url). The file is read for every check, so it may appear or change without a reload.",
			Values:  "the absolute path of a PEM file",
			Default: "the system's CA certificates",
			Example: "tls_ca /etc/kubernetes/pki/ca.crt",
		}},
		{Name: "certificate", Ours: true, Args: "FILE", value: tlsFile(func(d *decoder) *string { return &d.scr.Check.CertFile }), Doc: &Doc{
			Meaning: "The client certificate for an https [url](#url), followed by any intermediate certificates. The file is read for every check, so a renewal needs no reload. The `SSL` block applies only to `SSL_GET`.",
			Values:  "the absolute path of a PEM file",
			Default: "no client certificate",
			Example: "certificate /etc/etcd/pki/client.pem",
		}},
		{Name: "key", Ours: true, Args: "FILE", value: tlsFile(func(d *decoder) *string { return &d.scr.Check.KeyFile }), Doc: &Doc{
			Meaning: "The private key of the [certificate](#certificate).",
			Values:  "the absolute path of an unencrypted PEM file",
			Default: "the key is in the certificate's file",
			Example: "key /etc/etcd/pki/client.key",
		}},
		{Name: "tls_verify", Ours: true, Args: "on|off", value: optional(func(d *decoder) *bool { return &d.scr.Check.Insecure }, func(insecure bool) string { return truthText(!insecure) }, oneValue(tlsVerify)), Doc: &Doc{
			Meaning: "Whether the certificate of an https [url](#url) is verified.",
			Values:  "`on` or `off`",
			Default: "`on`",
			Example: "tls_verify off",
		}},
	})
}

// checkURL reads the keyword url. Its messages never quote the URL, which may contain a password.
func checkURL(d *decoder, s *stmt, t Token) {
	message, hint := urlProblem(t.Text)
	if message == "" && len(s.args) > 1 {
		message, hint = "takes one URL", "write a space as %20, and each option on its own line"
	}
	if message != "" {
		d.failAt(s, t, message, hint)
		return
	}
	d.scr.Check.URL, _, _ = strings.Cut(t.Text, "#") // a fragment is never sent
}

// urlProblem returns what is wrong with a check's URL and how to fix it, or two empty strings.
func urlProblem(text string) (message, hint string) {
	forms := "write " + listSchemes(func(s urlscheme.Scheme) string { return s.Form })
	scheme := urlscheme.Of(text)
	u, err := url.Parse(text)
	switch {
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "contains a space or a character that is not ASCII", "percent-encode it, such as %20 for a space"
	case err != nil:
		return "is not a valid URL", forms
	case scheme.Name == "":
		return "does not start with " + listSchemes(func(s urlscheme.Scheme) string { return s.Name + "://" }), forms
	case u.User != nil:
		return "contains a user or password, which is not supported", "use a health endpoint without authentication, or accept its refusal with status_code 401"
	case u.Hostname() == "":
		return "has no host", forms
	case !validHost(u.Host):
		return "has an invalid host or port", "use a name, an IPv4 address or an IPv6 address in brackets, and a port from 1 to 65535"
	case scheme.Protocol == urlscheme.DNS:
		return dnsURLProblem(u)
	case scheme.DefaultPort == "" && u.Port() == "":
		return "has no port", "write " + scheme.Form
	case scheme.Protocol == urlscheme.TCP && u.RequestURI() != "/":
		return "has a path, which a TCP check cannot request", "write " + scheme.Form + ", or use http://"
	}
	return "", ""
}

// listSchemes describes all schemes as "a, b or c".
func listSchemes(describe func(urlscheme.Scheme) string) string {
	all := each(urlscheme.All, describe)
	return strings.Join(all[:len(all)-1], ", ") + " or " + all[len(all)-1]
}

// hostName matches a DNS name. Its last label is not a number, unlike that of a mistyped address.
var hostName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([\w-]+\.)*[\w-]*[A-Za-z][\w-]*\.?$`) })

// validHost reports whether text has the form HOST or HOST:PORT.
func validHost(text string) bool {
	u := url.URL{Host: text}
	if n, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || n == 0) {
		return false
	}
	if addr, err := netip.ParseAddr(u.Hostname()); err == nil {
		return addr.Is6() == strings.HasPrefix(text, "[")
	}
	return hostName().MatchString(u.Hostname())
}

func checkStatus(d *decoder, s *stmt, _ Token) {
	d.scr.Check.Status = append(d.scr.Check.Status, d.statusRanges(s)...)
}

func hostHeader(d *decoder, s *stmt, t Token) {
	if !validHost(t.Text) {
		d.failAt(s, t, "is not a valid host", "write a name with an optional port, such as www.example.com")
		return
	}
	d.scr.Check.Host = t.Text
}

// tlsFile is the codec of a keyword that names a PEM file.
func tlsFile(field func(*decoder) *string) codec {
	return optional(field, quote, oneValue(func(d *decoder, s *stmt, t Token) {
		if !path.IsAbs(t.Text) {
			d.failAt(s, t, fmt.Sprintf("%q is not an absolute path", printable(t.Text)), "write the whole path, starting with /")
			return
		}
		*field(d) = t.Text
	}))
}

func tlsVerify(d *decoder, s *stmt, _ Token) {
	if verify, ok := boolArg(d, s); ok {
		d.scr.Check.Insecure = !verify
	}
}

// unlessBuiltIn runs read, and holds back its problems until the vrrp_script ends. They concern only
// a script, so with a URL they are notes, or dropped if there is no script.
func (d *decoder) unlessBuiltIn(read func()) {
	out := d.out
	d.out = func(p Problem) { d.scriptProblems = append(d.scriptProblems, p) }
	read()
	d.out = out
}

// scriptOnly wraps the codec of a keyword that a built-in check does not use.
func scriptOnly(c codec) codec {
	read := c.read
	c.read = func(d *decoder, s *stmt) { d.unlessBuiltIn(func() { read(d, s) }) }
	return c
}

// endURLCheck checks that the keywords of a vrrp_script fit its URL, or the lack of one.
func (d *decoder) endURLCheck(s *Script) {
	for _, p := range d.scriptProblems {
		switch {
		case !s.BuiltIn():
			d.out(p)
		case len(s.Spec.Args) > 0:
			p.Severity, p.Code, p.Hint = Note, OursOnly, "this only matters to keepalived, which runs the script"
			d.out(p)
		}
	}
	d.scriptProblems = nil
	if s.Has("url") && !s.BuiltIn() {
		s.Check = URLCheck{} // the invalid URL has been reported
		return
	}

	c := &s.Check
	scheme := urlscheme.Of(c.URL)
	if scheme.Protocol != urlscheme.HTTP {
		d.noEffect(s, "without an http or https url", "status_code", "host_header")
		c.Status, c.Host = nil, ""
	}
	switch {
	case !scheme.HasTLS:
		d.noEffect(s, "without an https url", "tls_ca", "tls_verify", "certificate", "key")
		c.CAFile, c.Insecure, c.CertFile, c.KeyFile = "", false, "", ""
	case c.Insecure:
		d.noEffect(s, "with tls_verify off", "tls_ca")
		c.CAFile = ""
	}
	if c.KeyFile != "" && c.CertFile == "" {
		pos, _ := s.At("key")
		d.problemAt(pos, Warning, OursOnly, "key", "has no effect without a certificate", "add the line certificate FILE")
		c.KeyFile = ""
	}
	if !s.BuiltIn() {
		return
	}
	if len(s.Spec.Args) == 0 {
		d.noEffect(s, "without a script", "user")
	}
	d.raiseToMinimum(s, "interval", &s.Interval)
	d.raiseToMinimum(s, "timeout", &s.Timeout)
	d.checkTLSFile(s, "tls_ca", c.CAFile, "CA certificate")
	d.checkTLSFile(s, "certificate", c.CertFile, "client certificate")
	d.checkTLSFile(s, "key", c.KeyFile, "private key")
}

// noEffect warns about each of the keywords that the block has.
func (d *decoder) noEffect(s *Script, condition string, keywords ...string) {
	for _, keyword := range keywords {
		if pos, has := s.At(keyword); has {
			d.problemAt(pos, Warning, OursOnly, keyword, "has no effect "+condition, "remove the line")
		}
	}
}

func (d *decoder) raiseToMinimum(s *Script, keyword string, value *time.Duration) {
	if pos, has := s.At(keyword); has && *value > 0 && *value < minURLInterval {
		d.problemAt(pos, Error, OursOnly, keyword, secsText(*value)+" is too short for a url, 0.1 is used", "must be at least 0.1")
		*value = minURLInterval
	}
}

// checkTLSFile only warns, because the file may be written after the daemon starts, as by kubeadm.
func (d *decoder) checkTLSFile(s *Script, keyword, file, content string) {
	if file == "" || !d.examinesFiles() {
		return
	}
	pos, _ := s.At(keyword)
	info, err := fsguard.Do(file, func() (fs.FileInfo, error) { return fs.Stat(d.opt.Scripts, strings.TrimPrefix(path.Clean(file), "/")) })
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		d.problemAt(pos, divergent, OursOnly, keyword, "there is no file "+printable(file)+", so the check fails", "install the "+content+" there, in PEM format")
	}
}
