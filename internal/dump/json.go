package dump

import (
	"encoding/json/jsontext"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// JSON writes keepalived.json: one array with an object of "data" and "stats" per instance, on one
// line. With json_version 2 that is the member "vrrp" of an object, beside "track_process". Without
// instances keepalived writes no file, and JSON writes nothing.
func JSON(w io.Writer, c *config.Config, s *ipc.Snapshot, env Env) error {
	d := newDumper(w, c, s, env)
	if len(c.Instances) == 0 {
		return nil
	}
	second := c.Global.JSONVersion == 2
	d.w.WriteString(phrase.Either(second, `{"vrrp":`, ""))
	for n, i := range c.Instances {
		st := d.Status(i)
		d.w.WriteString(phrase.Either(n == 0, "[", ","))
		d.w.WriteString(`{"data":{` + d.jsonData(i, st) + `},"stats":{` + jsonStats(i, &st.Stats) + `}}`)
	}
	d.w.WriteString("]")
	if second {
		d.jsonProcesses()
		d.w.WriteString("}")
	}
	d.w.WriteString("\n")
	return d.flush()
}

// fields collects members of an object in their order.
type fields struct{ b strings.Builder }

func (f *fields) raw(name, value string) {
	if f.b.Len() > 0 {
		f.b.WriteByte(',')
	}
	f.b.WriteString(quote(name) + ":" + value)
}

func (f *fields) text(name, value string) { f.raw(name, quote(value)) }

// put adds a number or a boolean.
func (f *fields) put(name string, value any) { f.raw(name, fmt.Sprint(value)) }

// list leaves an empty list out, as keepalived does.
func (f *fields) list(name string, values []string) {
	if len(values) == 0 {
		return
	}
	quoted := make([]string, len(values))
	for n, v := range values {
		quoted[n] = quote(v)
	}
	f.raw(name, "["+strings.Join(quoted, ",")+"]")
}

// quote escapes as keepalived does, including slashes. It also escapes backslashes and control
// characters, with which keepalived writes invalid JSON.
func quote(s string) string {
	quoted, _ := jsontext.AppendQuote(nil, s) // the error only says that invalid UTF-8 was replaced
	return strings.ReplaceAll(string(quoted), "/", `\/`)
}

func (d *dumper) jsonData(i *config.Instance, s *ipc.InstanceStatus) string {
	f := &fields{}
	f.text("iname", i.Name)
	f.put("dont_track_primary", phrase.Bit(i.DontTrackPrimary))
	f.put("skip_check_adv_addr", phrase.Bit(i.SkipCheckAdvAddr))
	f.put("strict_mode", phrase.Bit(i.Strict))
	f.text("vmac_ifname", phrase.Either(i.VMAC != nil || i.IPVlan != nil, d.Device(i), ""))
	if i.Interface != "" {
		f.text("ifp_ifname", d.Device(i))
	}
	f.put("master_priority", s.MasterPriority)
	sec, usec := epoch(s.Since)
	f.raw("last_transition", fmt.Sprintf("%d.%06d", sec, usec))
	d.jsonTiming(f, i)
	f.put("vrid", i.VRID)
	f.put("base_priority", i.Priority)
	f.put("effective_priority", s.Effective)
	f.put("vipset", s.IsMaster())
	f.put("promote_secondaries", i.PromoteSecondaries)
	f.raw("adver_int", general(i.AdvertInterval.Seconds()))
	f.raw("master_adver_int", general(advertInterval(i, s).Seconds()))
	f.put("accept", phrase.Bit(i.Accept))
	f.put("nopreempt", i.NoPreempt)
	f.put("preempt_delay", seconds(preemptDelay(i)))
	state, wanted := States(i, s)
	f.put("state", stateNumber(state))
	f.put("wantstate", stateNumber(wanted))
	f.put("version", i.Version)
	f.put("smtp_alert", i.SMTPAlert)
	f.put("notify_deleted", deletedIsNotified(i))
	for _, x := range notifiers(&i.Notify) {
		if d.runs(x.script) {
			f.text(x.field, d.Command(x.script))
		}
	}
	held := s.IsMaster()
	f.list("vips", d.addresses(i.VIPs, i, held))
	f.list("evips", d.addresses(i.VIPsExcluded, i, held))
	f.list("vroutes", texts(i.VirtualRoutes, d.route))
	f.list("vrules", texts(i.VirtualRules, d.rule))
	d.jsonTracked(f, i)
	f.put("auth_type", i.Auth.Type)
	if i.Auth.Type != config.AuthNone {
		f.text("auth_data", i.Auth.Pass)
	}
	return f.b.String()
}

func (d *dumper) jsonTiming(f *fields, i *config.Instance) {
	g := &i.GARP
	f.raw("garp_delay", general(g.MasterDelay.Seconds()))
	f.put("garp_refresh", seconds(g.MasterRefresh))
	f.put("garp_rep", g.MasterRepeat)
	f.put("garp_refresh_rep", g.MasterRefreshRepeat)
	f.put("garp_lower_prio_delay", seconds(g.LowerPrioDelay))
	f.put("garp_lower_prio_rep", g.LowerPrioRepeat)
	f.put("lower_prio_no_advert", phrase.Bit(i.LowerPrioNoAdvert))
	f.put("higher_prio_send_advert", phrase.Bit(i.HigherPrioSendAdvert))
}

func (d *dumper) jsonTracked(f *fields, i *config.Instance) {
	var scripts []string
	t := d.Tracking(i)
	name := func(x *config.Track) string { return x.Name }
	for _, x := range t.TrackScripts {
		for _, s := range d.c.Scripts {
			if s.Name == x.Name {
				scripts = append(scripts, d.CheckCommand(s))
			}
		}
	}
	f.list("track_ifp", texts(t.TrackInterfaces, name))
	f.list("track_script", scripts)
	if d.c.Global.JSONVersion == 2 {
		f.list("track_process", texts(t.TrackProcesses, name))
	}
}

// jsonProcesses writes the member "track_process" of version 2.
func (d *dumper) jsonProcesses() {
	for n, p := range d.c.TrackProcesses {
		f := &fields{}
		f.text("process", p.Name)
		if len(p.Process) > 1 {
			f.text("parameters", strings.Join(p.Process[1:], " "))
		}
		f.text("param_match", map[config.ParamMatch]string{config.ParamNone: "none", config.ParamExact: "exact", config.ParamPartial: "partial", config.ParamInitial: "initial"}[p.Match])
		f.put("min_processes", p.Quorum)
		if p.QuorumMax < math.MaxInt {
			f.put("max_processes", p.QuorumMax)
		}
		have := d.TrackerState("process:"+p.Name) == ipc.TrackerUp
		count, changing := d.Processes(p)
		f.put("current_processes", count)
		f.put("have_quorum", have)
		f.put("weight", phrase.Either(p.Reverse, -p.Weight, p.Weight))
		f.raw("terminate_delay", general(p.TerminateDelay.Seconds()))
		f.raw("fork_delay", general(p.ForkDelay.Seconds()))
		f.put("fork_delay_timer_running", changing && !have)
		f.put("terminate_delay_timer_running", changing && have)
		f.put("full_command", p.FullCommand)
		d.w.WriteString(phrase.Either(n == 0, `,"track_process":[{`, ",{") + f.b.String() + "}")
	}
	if len(d.c.TrackProcesses) > 0 {
		d.w.WriteString("]")
	}
}

func jsonStats(i *config.Instance, n *ipc.Stats) string {
	f := &fields{}
	f.put("advert_rcvd", n.AdvertsReceived)
	f.put("advert_sent", n.AdvertsSent)
	f.put("become_master", n.BecameMaster)
	f.put("release_master", n.ReleasedMaster)
	f.put("packet_len_err", n.PacketLenErrors)
	f.put("advert_interval_err", n.IntervalErrors)
	f.put("ip_ttl_err", n.TTLErrors)
	f.put("invalid_type_rcvd", n.TypeErrors)
	f.put("addr_list_err", n.AddrListErrors)
	f.put("invalid_authtype", n.AuthTypeInvalid)
	f.put("authtype_mismatch", n.AuthTypeMismatch)
	f.put("auth_failure", n.AuthFailure)
	for _, x := range extensionErrors(i, n) {
		f.put("auth_ext_"+x.field, x.count)
	}
	f.put("pri_zero_rcvd", n.PriZeroReceived)
	f.put("pri_zero_sent", n.PriZeroSent)
	return f.b.String()
}

// Stats writes keepalived.stats: the counters of every instance.
func Stats(w io.Writer, c *config.Config, s *ipc.Snapshot) error {
	d := newDumper(w, c, s, Env{})
	for _, i := range c.Instances {
		n := &d.Status(i).Stats
		d.line("VRRP Instance: %s", i.Name)
		d.line("  Advertisements:")
		d.line("    Received: %d", n.AdvertsReceived)
		d.line("    Sent: %d", n.AdvertsSent)
		d.line("  Became master: %d", n.BecameMaster)
		d.line("  Released master: %d", n.ReleasedMaster)
		d.line("  Packet Errors:")
		d.line("    Length: %d", n.PacketLenErrors)
		d.line("    TTL: %d", n.TTLErrors)
		d.line("    Invalid Type: %d", n.TypeErrors)
		d.line("    Advertisement Interval: %d", n.IntervalErrors)
		d.line("    Address List: %d", n.AddrListErrors)
		d.line("  Authentication Errors:")
		d.line("    Invalid Type: %d", n.AuthTypeInvalid)
		d.line("    Type Mismatch: %d", n.AuthTypeMismatch)
		d.line("    Failure: %d", n.AuthFailure)
		d.under("  Authentication Extension Errors:", each(extensionErrors(i, n), func(x extensionError) { d.line("    %s: %d", x.name, x.count) }))
		d.line("  Priority Zero:")
		d.line("    Received: %d", n.PriZeroReceived)
		d.line("    Sent: %d", n.PriZeroSent)
	}
	return d.flush()
}
