package config

import (
	"math"
	"net/netip"
	"slices"
	"time"
)

func serverKeywords() []Keyword {
	return section("virtual_server", []Keyword{
		{Name: "ip_family", Args: "inet|inet6", does: "address family of a service that is defined by a firewall mark", set: withValue(ipFamily)},
		{Name: "retry", Args: "N>=1", does: "number of retries before a server is down", value: optNum(1, math.MaxInt32, func(d *decoder) **int { return &d.vs.Timing.Retry })},
		{Name: "delay_before_retry", Args: "TIMER", does: "delay between retries", value: optSecs(0, maxTimer, func(d *decoder) **time.Duration { return &d.vs.Timing.DelayBeforeRetry })},
		{Name: "warmup", Args: "TIMER", does: "the first check is delayed by a random time up to this", value: optSecs(0, maxTimer, func(d *decoder) **time.Duration { return &d.vs.Timing.Warmup })},
		{Name: "connect_timeout", Args: "TIMER", does: "timeout for the server's reply", value: optSecs(0.000001, maxShortTimer, func(d *decoder) **time.Duration { return &d.vs.Timing.ConnectTimeout })},
		{Name: "delay_loop", Args: "TIMER", does: "time between two checks", value: optSecs(0.000001, maxTimer, func(d *decoder) **time.Duration { return &d.vs.Timing.DelayLoop })},
		{Name: "inhibit_on_failure", does: "a server that is down stays in the table with weight 0", value: setTrue(func(d *decoder) *bool { return &d.vs.InhibitOnFailure })},
		{Name: "lb_algo", Args: "SCHEDULER", does: "the scheduler", set: scheduler(func(d *decoder) *string { return &d.vs.Scheduler }).read},
		{Name: "lvs_sched", Args: "rr|wrr|lc|wlc|lblc|sh|mh|dh|fo|ovf|lblcr|sed|nq|twos", does: "the scheduler", value: scheduler(func(d *decoder) *string { return &d.vs.Scheduler })},
		{Name: "hashed", Instead: "keepalived ignores it too", set: hashed},
		{Name: "ops", does: "each UDP packet is scheduled separately", value: setTrue(func(d *decoder) *bool { return &d.vs.OnePacket })},
		{Name: "flag-1", does: "generic scheduler flags", set: serverFlag},
		{Name: "flag-2", does: "generic scheduler flags", set: serverFlag},
		{Name: "flag-3", does: "generic scheduler flags", set: serverFlag},
		{Name: "sh-port", does: "include the client's port in the hash", set: serverFlag},
		{Name: "sh-fallback", does: "choose another server if the hashed one has weight 0", set: serverFlag},
		{Name: "mh-port", does: "include the client's port in the hash", set: serverFlag},
		{Name: "mh-fallback", does: "choose another server if the hashed one has weight 0", set: serverFlag},
		{Name: "lb_kind", Args: "NAT|DR|TUN...", does: "how packets reach a server", exact: true, set: forwardTo(func(d *decoder) *Forward { return &d.vs.Forward }).read},
		{Name: "lvs_method", Args: "NAT|DR|TUN [type ipip|gue|gre] [port N] [nocsum|csum|remc...", does: "how packets reach a server", exact: true, value: forwardTo(func(d *decoder) *Forward { return &d.vs.Forward })},
		{Name: "persistence_engine", Args: "NAME", does: "persistence engine, which identifies clients by more than their address", value: str(func(d *decoder) *string { return &d.vs.Engine })},
		{Name: "persistence_timeout", zeroIsOff: true, Args: "[SECS 1-2678400]", does: "how long a client stays with its server", exact: true, value: optional(func(d *decoder) *time.Duration { return &d.vs.Persistence }, secsText, persistence)},
		{Name: "persistence_granularity", Args: "NETMASK | 1-128", does: "netmask that groups clients for persistence", value: optional(func(d *decoder) *string { return &d.vs.Granularity }, quote, withValue(granularity))},
		{Name: "protocol", Args: "TCP|UDP|SCTP", does: "the service's protocol", value: optional(func(d *decoder) *string { return &d.vs.Protocol }, quote, oneValue(protocolArg))},
		{Name: "ha_suspend", does: "no checks on a node that does not have the service's address", value: setTrue(func(d *decoder) *bool { return &d.vs.HASuspend })},
		{Name: "smtp_alert", Args: "[BOOL]", does: "send mails about its state changes", value: boolean(func(d *decoder) *bool { return &d.vs.SMTPAlert })},
		{Name: "virtualhost", bare: "report", Args: "STRING", does: "Host header of HTTP requests", value: str(func(d *decoder) *string { return &d.vs.VirtualHost })},
		{Name: "snmp_name", bare: "report", Args: "STRING", does: "name in SNMP tables", value: oneWord(func(d *decoder) *string { return &d.vs.SNMPName })},
		{Name: "alpha", does: "a server is down until a check has succeeded", value: setTrue(func(d *decoder) *bool { return &d.vs.Alpha })},
		{Name: "omega", does: "run notify_down and quorum_down at shutdown", value: setTrue(func(d *decoder) *bool { return &d.vs.Omega })},
		{Name: "quorum_up", Args: "SCRIPT [USER [GROUP]]", does: "script that runs when the quorum is reached, or lost", value: script(func(d *decoder) **ScriptSpec { return &d.vs.QuorumUp })},
		{Name: "quorum_down", Args: "SCRIPT [USER [GROUP]]", does: "script that runs when the quorum is reached, or lost", value: script(func(d *decoder) **ScriptSpec { return &d.vs.QuorumDown })},
		{Name: "quorum", Args: "N>=1", does: "total weight of live servers that the service needs", value: num(1, math.MaxInt32, func(d *decoder) *int { return &d.vs.Quorum })},
		{Name: "hysteresis", Args: "N>=0", does: "margin above or below the quorum that a change requires", value: num(0, math.MaxInt32, func(d *decoder) *int { return &d.vs.Hysteresis })},
		{Name: "weight", Args: "1..INT32_MAX", does: "default weight of real servers", value: num(1, math.MaxInt32, func(d *decoder) *int { return &d.vs.Weight })},
		{Name: "sorry_server", Args: "IP [PORT]", does: "fallback server while the quorum is lost", exact: true, value: optional(func(d *decoder) **Endpoint { return &d.vs.SorryServer }, pointed(endpointText), sorryServer)},
		{Name: "sorry_server_inhibit", does: "the sorry server stays in the table with weight 0 while it does not serve", value: afterSorry(setTrue(func(d *decoder) *bool { return &d.vs.SorryInhibit }))},
		{Name: "sorry_server_lvs_method", bare: "report", Args: "as lvs_method", does: "how packets reach the sorry server", exact: true, value: afterSorry(optForwardTo(func(d *decoder) **Forward { return &d.vs.SorryForward }))},
		{Name: "real_server", Args: "IP [PORT] { statements }", does: "a server of the service", exact: true, sub: "virtual_server/real_server", set: beginRealServer, done: endRealServer},
	})
}

func realServerKeywords() []Keyword {
	return section("virtual_server/real_server", []Keyword{
		{Name: "weight", Args: "0..INT32_MAX", does: "the server's share of connections", value: num(0, math.MaxInt32, func(d *decoder) *int { return &d.rs.Weight })},
		{Name: "lvs_method", Args: "as VS", exact: true, value: optForwardTo(func(d *decoder) **Forward { return &d.rs.Forward })},
		{Name: "uthreshold", Args: "N", does: "at this many connections the server gets no new ones", value: num(0, math.MaxUint32, func(d *decoder) *uint { return &d.rs.UThreshold })},
		{Name: "lthreshold", Args: "N", does: "with fewer connections than this the server gets new ones again", value: num(0, math.MaxUint32, func(d *decoder) *uint { return &d.rs.LThreshold })},
		{Name: "inhibit_on_failure", value: optBool(func(d *decoder) **bool { return &d.rs.InhibitOnFailure })},
		{Name: "notify_up", Args: "SCRIPT [USER [GROUP]]", does: "script that runs when the server comes back, or fails", value: script(func(d *decoder) **ScriptSpec { return &d.rs.NotifyUp })},
		{Name: "notify_down", Args: "SCRIPT [USER [GROUP]]", does: "script that runs when the server comes back, or fails", value: script(func(d *decoder) **ScriptSpec { return &d.rs.NotifyDown })},
		{Name: "alpha", Args: "[BOOL]", value: optBool(func(d *decoder) **bool { return &d.rs.Alpha })},
		{Name: "retry", Args: "N>=1", value: optNum(1, math.MaxInt32, func(d *decoder) **int { return &d.rs.Timing.Retry })},
		{Name: "delay_before_retry", Args: "TIMER", value: optSecs(0, maxTimer, func(d *decoder) **time.Duration { return &d.rs.Timing.DelayBeforeRetry })},
		{Name: "warmup", Args: "TIMER", value: optSecs(0, maxTimer, func(d *decoder) **time.Duration { return &d.rs.Timing.Warmup })},
		{Name: "connect_timeout", Args: "TIMER", value: optSecs(0.000001, maxShortTimer, func(d *decoder) **time.Duration { return &d.rs.Timing.ConnectTimeout })},
		{Name: "delay_loop", Args: "TIMER", value: optSecs(0.000001, maxTimer, func(d *decoder) **time.Duration { return &d.rs.Timing.DelayLoop })},
		{Name: "smtp_alert", Args: "[BOOL]", does: "send mails about its state changes", value: boolean(func(d *decoder) *bool { return &d.rs.SMTPAlert })},
		{Name: "virtualhost", bare: "report", Args: "STRING", value: str(func(d *decoder) *string { return &d.rs.VirtualHost })},
		{Name: "snmp_name", bare: "report", Args: "STRING", value: oneWord(func(d *decoder) *string { return &d.rs.SNMPName })},
	}, each([][2]string{
		{"MISC_CHECK", "runs a script"}, {"SMTP_CHECK", "checks an SMTP server"}, {"TCP_CHECK", "opens a connection"}, {"PING_CHECK", "pings the server"},
		{"UDP_CHECK", "sends a UDP packet"}, {"DNS_CHECK", "queries a DNS server"}, {"FILE_CHECK", "uses the number in a file"},
		{"BFD_CHECK", "uses a BFD session"}, {"HTTP_GET", "requests pages over HTTP"}, {"SSL_GET", "requests pages over HTTPS"},
	}, func(c [2]string) Keyword {
		return Keyword{Name: c[0], Args: "{ statements }", does: c[1], sub: "virtual_server/real_server/" + c[0], set: beginChecker, done: endChecker}
	}))
}

func checkerKeywords() []Keyword {
	of := func(name string, parts ...[]Keyword) []Keyword {
		return section("virtual_server/real_server/"+name, parts...)
	}
	return slices.Concat(
		of("MISC_CHECK", []Keyword{
			{Name: "misc_path", bare: "quiet", Args: "SCRIPT (quoted)", does: "the script", value: checkCommand(func(d *decoder) *ScriptSpec { return &d.chk.Misc.Script }, miscPath)},
			{Name: "misc_timeout", Args: "SECS (integer)", does: "timeout of the script", value: wholeSecs(0, maxSeconds, func(d *decoder) *time.Duration { return &d.chk.Misc.Timeout })},
			{Name: "misc_dynamic", does: "the script's exit code minus 2 sets the server's weight", value: setTrue(func(d *decoder) *bool { return &d.chk.Misc.Dynamic })},
			{Name: "user", bare: "report", Args: "USER [GROUP]", value: runUser(
				func(d *decoder) *ScriptSpec { return &d.chk.Misc.Script }, func(d *decoder) *bool { return &d.chk.Misc.badUser })},
		}, timing()),
		of("SMTP_CHECK", []Keyword{
			{Name: "helo_name", bare: "report", Args: "STRING", does: "name sent in HELO", value: str(func(d *decoder) *string { return &d.chk.Helo })},
			{Name: "host", Args: "{ statements }", does: "another address to check as well", sub: "virtual_server/real_server/SMTP_CHECK/host", set: beginHost, done: endHost},
		}, connection(), timing()),
		of("SMTP_CHECK/host", connection(), timing()),
		of("TCP_CHECK", connection(), timing()),
		of("PING_CHECK", pingConnection(), timing()),
		of("UDP_CHECK", []Keyword{
			{Name: "payload", bare: "report", Args: "HEX", does: "payload to send", value: optional(func(d *decoder) *string { return &d.chk.UDP.Payload }, quote, withValue(udpPayload)).holding(secretPayload)},
			{Name: "require_reply", Args: "[HEX with X wildcards]", does: "a reply is required and must match this pattern", set: udpReply},
			{Name: "min_reply_length", Args: "0-65535", does: "allowed length of the reply", exact: true, value: num(0, 65535, func(d *decoder) *int { return &d.chk.UDP.Min })},
			{Name: "max_reply_length", Args: "0-65535", does: "allowed length of the reply", exact: true, value: num(0, 65535, func(d *decoder) *int { return &d.chk.UDP.Max })},
		}, connection(), timing()),
		of("DNS_CHECK", []Keyword{
			{Name: "type", Args: "A|NS|CNAME|SOA|MX|TXT|AAAA|RRSIG|DNSKEY", does: "record type and name to query", value: optional(func(d *decoder) *string { return &d.chk.DNS.Type }, quote, withValue(dnsType))},
			{Name: "name", Args: "DOMAIN", does: "record type and name to query", repeats: firstCounts, value: optional(func(d *decoder) *string { return &d.chk.DNS.Name }, quote, withValue(dnsName))},
		}, connection(), timing()),
		of("FILE_CHECK", []Keyword{
			{Name: "track_file", Args: "NAME", does: "the file, by the name of its track_file", value: str(func(d *decoder) *string { return &d.chk.Name })},
			{Name: "weight", bare: "report", Args: "±2147483647 [reverse|noreverse]", does: "multiplier for the file's number", value: shown(func(d *decoder) **Checker { return &d.chk }, fileWeightText, withValue(fileCheckWeight))},
		}),
		of("BFD_CHECK", []Keyword{
			{Name: "name", bare: "report", Args: "BFD", does: "the session", value: str(func(d *decoder) *string { return &d.chk.Name })},
			{Name: "alpha", Args: "[BOOL]", value: optBool(func(d *decoder) **bool { return &d.chk.Alpha })},
		}),
		of("HTTP_GET", webGet("HTTP_GET never uses TLS, and SSL_GET always does"), webPages("HTTP_GET"), connection(), timing()),
		of("HTTP_GET/url", webPage()),
		of("SSL_GET", webGet(""), []Keyword{
			{Name: "tls_compliant", Since: "2.2.8", Args: "[BOOL]", does: "a TLS connection that is not closed cleanly fails the check", value: boolean(func(d *decoder) *bool { return &d.chk.HTTP.TLSCompliant })},
		}, webPages("SSL_GET"), connection(), timing()),
		of("SSL_GET/url", webPage(), []Keyword{
			{Name: "tls_compliant", Since: "2.2.8", Args: "[BOOL]", does: "a TLS connection that is not closed cleanly fails the check", value: boolean(func(d *decoder) *bool { return &d.url.TLSCompliant })},
		}),
	)
}

// timing returns the keywords for a check's schedule and retries.
func timing() []Keyword {
	return []Keyword{
		{Name: "retry", Args: "N>=0", value: optNum(0, math.MaxInt32, func(d *decoder) **int { return &d.chk.Timing.Retry })},
		{Name: "delay_before_retry", Args: "TIMER", value: optSecs(0, maxTimer, func(d *decoder) **time.Duration { return &d.chk.Timing.DelayBeforeRetry })},
		{Name: "warmup", Args: "TIMER", value: optSecs(0, maxTimer, func(d *decoder) **time.Duration { return &d.chk.Timing.Warmup })},
		{Name: "delay_loop", Args: "TIMER", value: optSecs(0.000001, maxTimer, func(d *decoder) **time.Duration { return &d.chk.Timing.DelayLoop })},
		{Name: "alpha", Args: "[BOOL]", value: optBool(func(d *decoder) **bool { return &d.chk.Alpha })},
		{Name: "log_all_failures", Args: "[BOOL]", does: "each failed attempt is logged, not only the last", value: optBool(func(d *decoder) **bool { return &d.chk.LogAll })},
	}
}

// connection returns the keywords for a check's target and source.
func connection() []Keyword {
	return []Keyword{
		{Name: "connect_ip", Args: "ADDR", does: "address to check instead of the server's", value: addr(func(d *decoder) *netip.Addr { return &d.chk.connect().IP })},
		{Name: "connect_port", Args: "PORT 1-65535", does: "port to check instead of the server's", value: num(1, 65535, func(d *decoder) *int { return &d.chk.connect().Port })},
		{Name: "bindto", Args: "ADDR", does: "source address of checks", value: optional(func(d *decoder) *netip.Addr { return &d.chk.connect().Bind }, valueText, withValue(bindTo))},
		{Name: "bind_port", zeroIsOff: true, Args: "PORT 1-65535", does: "source port of checks", value: num(1, 65535, func(d *decoder) *int { return &d.chk.connect().BindPort })},
		{Name: "bind_if", Args: "IFNAME", does: "outgoing interface of checks", value: str(func(d *decoder) *string { return &d.chk.connect().BindIf })},
		{Name: "connect_timeout", Args: "TIMER", value: optSecs(0.000001, maxShortTimer, func(d *decoder) **time.Duration { return &d.chk.Timing.ConnectTimeout })},
		{Name: "fwmark", Args: "UINT32", does: "mark of the check's packets", value: num(0, math.MaxUint32, func(d *decoder) *uint32 { return &d.chk.connect().FwMark })},
	}
}

func pingConnection() []Keyword {
	rows := connection()
	for i := range rows {
		if n := rows[i].Name; n == "bindto" || n == "bind_if" {
			rows[i].value.read = sendsFrom(rows[i].value.read)
		}
	}
	return rows
}

// webGet returns the keywords that HTTP_GET and SSL_GET share. withoutTLS explains why the TLS
// keywords have no effect, if so.
func webGet(withoutTLS string) []Keyword {
	return []Keyword{
		{Name: "nb_get_retry", Args: "N", does: "old name of retry", set: deprecated("retry", optNum(0, math.MaxInt32, func(d *decoder) **int { return &d.chk.Timing.Retry }).read)},
		{Name: "virtualhost", bare: "report", Args: "STRING", value: str(func(d *decoder) *string { return &d.chk.HTTP.VirtualHost })},
		{Name: "http_protocol", bare: "report", Args: "1.0|1.0c|1.0C|1.1", does: "HTTP version", value: httpProtocol(func(d *decoder) *string { return &d.chk.HTTP.Protocol })},
		{Name: "enable_sni", Args: "[BOOL]", does: "send the host name in the TLS handshake (SNI)", Instead: withoutTLS, value: boolean(func(d *decoder) *bool { return &d.chk.HTTP.SNI })},
		{Name: "sni_name", Since: "2.4.4", Args: "STRING", does: "SNI name, if it differs from the virtual host", Instead: withoutTLS, value: optional(func(d *decoder) *string { return &d.chk.HTTP.SNIName }, quote, withValue(sniName))},
		{Name: "fast_recovery", Args: "[BOOL]", does: "request all pages of a failed server without a pause", value: boolean(func(d *decoder) *bool { return &d.chk.HTTP.FastRecovery })},
	}
}

func webPages(checker string) []Keyword {
	return []Keyword{{Name: "url", Args: "{ statements }", does: "a page and the conditions for its response", sub: "virtual_server/real_server/" + checker + "/url", set: beginURL, done: endURL}}
}

func webPage() []Keyword {
	return []Keyword{
		{Name: "path", Args: "PATH", does: "path of the page", value: str(func(d *decoder) *string { return &d.url.Path }).holding(secretURL)},
		{Name: "digest", Args: "MD5HEX (32 chars)", does: "MD5 sum of the page", value: optional(func(d *decoder) *string { return &d.url.Digest }, quote, withValue(digest))},
		{Name: "status_code", bare: "quiet", Args: "CODE|A-B ...", does: "status codes that count as success", value: shown(func(d *decoder) *[]StatusRange { return &d.url.Status }, statusText, withValue(statusCode))},
		{Name: "virtualhost", bare: "report", Args: "STRING", value: str(func(d *decoder) *string { return &d.url.VirtualHost })},
		{Name: "regex", bare: "quiet", Args: "'PATTERN' (quoted)", does: "expression that the page has to match", value: optional(func(d *decoder) *string { return &d.url.Regex }, regexText, withValue(regexArg))},
		{Name: "regex_no_match", does: "the page must not match the expression", value: setTrue(func(d *decoder) *bool { return &d.url.RegexNoMatch })},
		{Name: "regex_options", bare: "quiet", Args: "OPT...", does: "options of the expression", value: shown(func(d *decoder) *[]string { return &d.url.RegexOptions }, rawLine, withValue(regexOptions))},
		{Name: "regex_min_offset", bare: "quiet", Args: "BYTES", does: "where in the page a match may begin", value: regexOffset(func(d *decoder) *uint { return &d.url.MinOffset })},
		{Name: "regex_max_offset", bare: "quiet", Args: "BYTES", does: "where in the page a match may begin", value: regexOffset(func(d *decoder) *uint { return &d.url.MaxOffset })},
		{Name: "regex_stack", bare: "quiet", Args: "START MAX", Instead: "expressions are given the memory that they need", value: optional(func(d *decoder) *[2]uint { return &d.url.RegexStack }, stackText, regexStack)},
	}
}
