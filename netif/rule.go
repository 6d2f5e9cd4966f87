package netif

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Rule is one policy routing rule. Zero selectors match everything, and the default protocol is
// keepalived's.
type Rule struct {
	V6       bool         // the family, if neither From nor To is set
	Not      bool         // invert the selection
	From, To netip.Prefix // the zero Prefix: any
	IIF, OIF string       // interface names, which need not exist
	TOS      int          // 0 to 255
	Mark     uint32       // with Mask 0: compared as a whole; both 0: not compared
	Mask     uint32
	Priority int  // lower values are evaluated first
	Action   int  // FR_ACT_*, 0 is FR_ACT_TO_TBL
	Table    int  // for FR_ACT_TO_TBL
	Goto     int  // for FR_ACT_GOTO: a priority above this rule's
	Proto    int  // RTPROT_*, 0 is ProtocolKeepalived; the loss of others goes unreported
	Unmarked bool // Proto is RTPROT_UNSPEC
	// SuppressPrefix ignores what the table has with a prefix of this length
	// or shorter, where HasSuppressPrefix is set.
	SuppressPrefix    int
	HasSuppressPrefix bool
	Selector
}

// String returns the identifying fields of the rule in the syntax of `ip rule`.
func (r Rule) String() string {
	from, to := "all", ""
	if r.From.IsValid() {
		from = r.From.String()
	}
	if r.To.IsValid() {
		to = " to " + r.To.String()
	}
	return fmt.Sprintf("%d: from %s%s", r.Priority, from, to)
}

// AddRules adds rules in the given order and returns one error per rule. A rule
// that exists is success.
func (k *Kernel) AddRules(rules []Rule) []error { return errorsOf(k.RestoreRules(rules)) }

// RestoreRules is like AddRules, but also returns how many rules were missing.
func (k *Kernel) RestoreRules(rules []Rule) (missing int, errs []error) {
	return k.changeRules(rules, unix.RTM_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, exists, "adding rule")
}

// DelRules removes rules and returns one error per rule. A rule that is absent
// is success.
func (k *Kernel) DelRules(rules []Rule) []error { return errorsOf(k.delRules(rules)) }

func (k *Kernel) delRules(rules []Rule) (removed int, errs []error) {
	return k.changeRules(rules, unix.RTM_DELRULE, 0, absent, "removing rule")
}

func (k *Kernel) changeRules(rules []Rule, msgType, flags int, already func(error) bool, doing string) (changed int, errs []error) {
	reqs := make([]*nl.NetlinkRequest, len(rules))
	for i, r := range rules {
		reqs[i] = r.request(msgType, flags)
	}
	errs = k.batch.run(reqs)
	return settle(errs, already, doing, rules), errs
}

// canonical returns the rule with the kernel's defaults filled in.
func (r Rule) canonical() Rule {
	r.From, r.To = r.From.Masked(), r.To.Masked()
	r.V6 = r.V6 || r.From.Addr().Is6() || r.To.Addr().Is6()
	r.Action = cmp.Or(r.Action, unix.FR_ACT_TO_TBL)
	if r.Mask == 0 && r.Mark != 0 {
		r.Mask = ^uint32(0)
	}
	if !r.HasSuppressPrefix {
		r.SuppressPrefix = 0
	}
	return r
}

// request builds a message whose header, struct fib_rule_hdr, has the layout of
// struct rtmsg with the action in the place of the type.
func (r Rule) request(msgType, flags int) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(msgType, flags)
	msg := &nl.RtMsg{Family: unix.AF_INET, Tos: uint8(r.TOS), Type: uint8(cmp.Or(r.Action, unix.FR_ACT_TO_TBL))}
	if r.canonical().V6 {
		msg.Family = unix.AF_INET6
	}
	if r.Not {
		msg.Flags |= unix.FIB_RULE_INVERT
	}
	req.AddData(msg)
	attr := func(typ int, value []byte) { req.AddData(nl.NewRtAttr(typ, value)) }
	if r.From.IsValid() {
		msg.Src_len = uint8(r.From.Bits())
		attr(unix.FRA_SRC, r.From.Masked().Addr().AsSlice())
	}
	if r.To.IsValid() {
		msg.Dst_len = uint8(r.To.Bits())
		attr(unix.FRA_DST, r.To.Masked().Addr().AsSlice())
	}
	attr(unix.FRA_PRIORITY, nl.Uint32Attr(uint32(r.Priority)))
	proto := uint8(ProtocolKeepalived)
	if r.Proto != 0 || r.Unmarked {
		proto = uint8(r.Proto)
	}
	attr(unix.FRA_PROTOCOL, nl.Uint8Attr(proto))
	if r.IIF != "" {
		attr(unix.FRA_IIFNAME, nl.ZeroTerminated(r.IIF))
	}
	if r.OIF != "" {
		attr(unix.FRA_OIFNAME, nl.ZeroTerminated(r.OIF))
	}
	if r.Mark != 0 || r.Mask != 0 {
		attr(unix.FRA_FWMARK, nl.Uint32Attr(r.Mark))
	}
	if r.Mask != 0 {
		attr(unix.FRA_FWMASK, nl.Uint32Attr(r.Mask))
	}
	if r.Table != 0 {
		attr(unix.FRA_TABLE, nl.Uint32Attr(uint32(r.Table)))
	}
	if r.Goto != 0 {
		attr(unix.FRA_GOTO, nl.Uint32Attr(uint32(r.Goto)))
	}
	if r.HasSuppressPrefix {
		attr(unix.FRA_SUPPRESS_PREFIXLEN, nl.Uint32Attr(uint32(r.SuppressPrefix)))
	}
	r.encode(attr)
	return req
}
