package nlattr

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAttributes(t *testing.T) {
	attr := func(size, typ uint16, value string) []byte {
		b := binary.NativeEndian.AppendUint16(binary.NativeEndian.AppendUint16(nil, size), typ)
		return append(b, value...)
	}
	padded := append(attr(5, 1, "a\x00\x00\x00"), attr(6, 2|1<<15, "bc")...)
	for name, c := range map[string]struct {
		b    []byte
		want string
	}{
		"padding, a flag, and no padding at the end": {padded, "1=a 2=bc "},
		"one that is longer than the rest":           {append(padded[:8:8], attr(9, 3, "bc")...), "1=a "},
		"one that is shorter than its header":        {attr(3, 1, "abcd"), ""},
		"no room for a header":                       {[]byte{4, 0, 1}, ""},
	} {
		got := ""
		for typ, v := range All(c.b) {
			got += fmt.Sprintf("%d=%s ", typ, v)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	for range All(padded) {
		break // the iterator must support an early exit
	}
}

// The kernel's error message follows the echoed request, which is either the header alone or
// complete.
func TestRefusalsHaveTheKernelsMessage(t *testing.T) {
	ne := binary.NativeEndian
	errno, words := unix.EINVAL, append([]byte{7, 0, unix.NLMSGERR_ATTR_MSG, 0}, "no\x00\x00"...)
	request := append(AppendHeader(nil, 16, 0, 5), "rest"...)
	ne.PutUint32(request, uint32(len(request)))
	for flags, echo := range map[uint16][]byte{unix.NLM_F_CAPPED: request[:unix.NLMSG_HDRLEN], 0: request} {
		body := append(append(ne.AppendUint32(nil, uint32(-int32(errno))), echo...), words...)
		b := append(AppendHeader(nil, unix.NLMSG_ERROR, flags|unix.NLM_F_ACK_TLVS, 5), body...)
		ne.PutUint32(b, uint32(len(b)))
		found := 0
		for m := range Messages(append(b, request[:9]...)) { // a truncated message is skipped
			if said, err := m.Refusal(); said != "no" || !errors.Is(err, errno) || m.Seq != 5 {
				t.Errorf("flags %#x: %q, %v of %d", flags, said, err, m.Seq)
			}
			found++
		}
		if found != 1 {
			t.Errorf("flags %#x: %d messages, want 1", flags, found)
		}
	}
}
