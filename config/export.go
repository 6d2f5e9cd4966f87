package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/urlscheme"
)

// ForKeepalived returns a copy of the model in which keepalived 2.x can run every check: each
// built-in check also has a script, and intervals are whole seconds. Interfaces have their names in
// place of subnets. Each of the limits is a sentence about something that keepalived cannot do.
func (c *Config) ForKeepalived() (exported *Config, limits []string) {
	exported = new(*c)
	exported.Instances, limits = withInterfaceNames(c.Instances)
	exported.Scripts = nil
	keywords := usedKeywords(c.entries())
	for _, original := range c.Scripts {
		s := new(*original)
		exported.Scripts = append(exported.Scripts, s)
		s.Interval = ceilSeconds(s.Interval)
		s.Timeout = ceilSeconds(s.Timeout)
		if s.Interval != original.Interval {
			limits = append(limits, fmt.Sprintf("keepalived up to 2.3.1 accepts only whole seconds, so %s runs every %s s instead of every %s s",
				printable(s.Name), secsText(s.Interval), secsText(original.Interval)))
		}
		if !s.BuiltIn() || len(s.Spec.Args) > 0 {
			continue
		}
		s.Spec.Args = s.Check.command()
		s.Spec.Line = strings.Join(each(s.Spec.Args, commandWord), " ")
		s.Spec.User, s.Spec.Group = "root", "" // like the daemon, it must be able to read the TLS files
		limits = append(limits, fmt.Sprintf("keepalived has no built-in checks, so %s needs a script that runs %s",
			printable(s.Name), strings.Join(s.Check.Programs(), " and ")))
		// Without this setting, keepalived -t rejects the new script. With it, existing scripts might not run.
		if !slices.ContainsFunc(keywords, namesScript) {
			exported.Global.ScriptSecurity = true
		}
	}
	if ignored := ignoredByKeepalived(keywords); len(ignored) > 0 {
		limits = append(limits, "keepalived cannot do "+strings.Join(ignored, ", "))
	}
	return exported, limits
}

// withInterfaceNames returns the instances without the subnets whose interfaces are known.
func withInterfaceNames(instances []*Instance) (named []*Instance, limits []string) {
	named = slices.Clone(instances)
	for n, i := range instances {
		if !i.Subnet.IsValid() {
			continue
		}
		limit := fmt.Sprintf("keepalived cannot find an interface by its subnet, so you must replace %s by the interface's name", i.Subnet)
		if !i.AwaitsSubnet() {
			named[n] = new(*i)
			named[n].Subnet = netip.Prefix{}
			limit = fmt.Sprintf("keepalived cannot find an interface by its subnet, so %s becomes this host's %s", i.Subnet, printable(i.Interface))
		}
		if !slices.Contains(limits, limit) {
			limits = append(limits, limit)
		}
	}
	return named, limits
}

func ceilSeconds(d time.Duration) time.Duration { return (d + time.Second - 1).Truncate(time.Second) }

// usedKeywords returns the keywords of all simple statements, sorted and without duplicates.
func usedKeywords(entries []*entry) (keywords []string) {
	for _, e := range entries {
		if e.kind == entryLine {
			keywords = append(keywords, e.key)
		}
		keywords = append(keywords, usedKeywords(e.body)...)
	}
	slices.Sort(keywords)
	return slices.Compact(keywords)
}

// namesScript reports whether a keyword may name a script.
func namesScript(keyword string) bool {
	others := []string{"misc_path", "quorum_up", "quorum_down", "#keepmesh: cloud_address"}
	isNotify := strings.HasPrefix(keyword, "notify") && keyword != "notify_priority_changes"
	return isNotify || strings.HasSuffix(keyword, "script") || slices.Contains(others, keyword)
}

// ignoredByKeepalived returns keepmesh's own keywords, except those that a script can replace.
func ignoredByKeepalived(keywords []string) (ignored []string) {
	replaced := each(urlKeywords(), func(k Keyword) string { return k.Name })
	for _, keyword := range keywords {
		if name, isOurs := strings.CutPrefix(keyword, "#keepmesh: "); isOurs && !slices.Contains(replaced, name) {
			ignored = append(ignored, name)
		}
	}
	return ignored
}

// Programs returns the programs that the script from Config.ForKeepalived needs for this check.
func (c *URLCheck) Programs() []string { return slices.Clone(urlscheme.Of(c.URL).Programs) }

// inBash begins a command that bash interprets. keepalived 2.3.3 disables a program below a linked
// directory, which /bin is on some systems, while others have no /usr/bin/bash.
var inBash = []string{"/usr/bin/env", "bash", "-c"}

// wholeWords makes bash expand parameters as if they were quoted. Double quotes would need escapes,
// which keepalived's versions decode differently.
const wholeWords = "set -f; IFS=; "

// command returns a command that passes when the check does. Values from the configuration are
// arguments, so the shell never interprets them.
func (c *URLCheck) command() []string {
	alwaysFails := []string{"/usr/bin/env", "false"} // for URLs that the parser rejects
	u, err := url.Parse(c.URL)
	if err != nil {
		return alwaysFails
	}
	scheme := urlscheme.Of(c.URL)
	port := cmp.Or(u.Port(), scheme.DefaultPort)
	switch scheme.Protocol {
	case urlscheme.HTTP:
		return c.curlCommand(u, port, scheme.HasTLS)
	case urlscheme.TCP:
		return slices.Concat(inBash, []string{"exec 3<>/dev/tcp/$0/$1", u.Hostname(), port})
	case urlscheme.DNS:
		query := dnsQueryOf(u)
		// dig exits with 0 whatever the reply's code is.
		return slices.Concat(inBash, []string{
			wholeWords + "[[ $($0 $@) = *status:?NOERROR* ]]",
			"dig", "+noall", "+comments", "+noedns", "+ignore", "+tries=1",
			"@" + u.Hostname(), "-p", port, "-q", query.Name, "-t", query.Type,
		})
	}
	return alwaysFails
}

func (c *URLCheck) curlCommand(u *url.URL, port string, hasTLS bool) []string {
	passes := each(c.Status, func(r StatusRange) string { return fmt.Sprintf("code>=%d && code<=%d", r.First, r.Last) })
	verdict := "((" + cmp.Or(strings.Join(passes, " || "), "code>=200 && code<=299") + "))"
	once := []string{wholeWords + "code=$($0 $@); " + verdict}
	args := []string{"curl", "-qgso", "/dev/null", "--noproxy", "*", "-w", "%{http_code}"}
	for _, option := range [][]string{{"--cacert", c.CAFile}, {"--cert", c.CertFile}, {"--key", c.KeyFile}} {
		if option[1] != "" {
			args = append(args, option...)
		}
	}
	if c.Insecure {
		args = append(args, "--insecure")
	}
	if c.Host == "" {
		return slices.Concat(inBash, once, args, []string{c.URL})
	}
	args = append(args, "-H", "Host: "+c.Host)
	if !hasTLS {
		return slices.Concat(inBash, once, args, []string{c.URL})
	}
	// The certificate may be for either name, so the URL's own host is tried if the other gets no reply.
	either := wholeWords + "own=$1; shift; for url in $0 $own; do code=$($@ $url); ((code)) && break; done; " + verdict
	args = append(args, "--connect-to", "::"+net.JoinHostPort(u.Hostname(), port))
	u.Host = c.Host
	return slices.Concat(inBash, []string{either, u.String(), c.URL}, args)
}

// wordEscapes protects a word from SplitCommand, from the expansion of ${NAME} and ~SEQ, and from the
// search for a line's closing quote.
var wordEscapes = strings.NewReplacer(`\`, `\134`, `'`, `\047`, `"`, `\042`, "${", `\044{`, "$_", `\044_`, "~", `\176`)

func commandWord(word string) string {
	if !strings.ContainsAny(word, " \t\\'\"$~#!{}*") {
		return word
	}
	return "'" + wordEscapes.Replace(word) + "'"
}
