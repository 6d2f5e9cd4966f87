package consensus

import (
	"bytes"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"pgregory.net/rapid"
)

func encoded(t *rapid.T, v any) []byte {
	var text bytes.Buffer
	// Test both formats. The older one has no separate type for bytes.
	form := codec.MsgpackHandle{WriteExt: rapid.Bool().Draw(t, "form")}
	if err := codec.NewEncoder(&text, &form).Encode(v); err != nil {
		t.Fatal(err)
	}
	return text.Bytes()
}

// anything draws an arbitrary MessagePack value.
func anything(t *rapid.T, depth int) any {
	switch kind := rapid.IntRange(0, 7).Draw(t, "kind"); {
	case kind == 0:
		return nil
	case kind == 1:
		return rapid.Int64().Draw(t, "number")
	case kind == 2:
		return rapid.Uint64().Draw(t, "number")
	case kind == 3:
		return rapid.Float64().Draw(t, "number")
	case kind == 4:
		return rapid.String().Draw(t, "text")
	case kind == 5 || depth == 0:
		return make([]byte, rapid.SampledFrom([]int{0, 1, 31, 32, 255, 256, 65535, 65536}).Draw(t, "length"))
	case kind == 6:
		all := make([]any, rapid.SampledFrom([]int{0, 1, 15, 16}).Draw(t, "elements"))
		for n := range all {
			all[n] = anything(t, depth-1)
		}
		return all
	default:
		all := map[string]any{}
		for range rapid.SampledFrom([]int{0, 1, 15, 17}).Draw(t, "elements") {
			all[rapid.String().Draw(t, "key")] = anything(t, depth-1)
		}
		return all
	}
}

func TestEncodedValuesAreWellFormed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := encoded(t, anything(t, 2))
		if !wellFormed(text) {
			t.Errorf("%x is refused", text[:min(len(text), 100)])
		}
		if cut := rapid.IntRange(0, len(text)-1).Draw(t, "cut"); wellFormed(text[:cut]) {
			t.Errorf("%d of %d bytes of %x are accepted", cut, len(text), text[:min(len(text), 100)])
		}
		if wellFormed(append(text, 0)) {
			t.Error("a second value is accepted")
		}
	})
}

func TestLengthBeyondTheInputIsRejected(t *testing.T) {
	for _, text := range []string{"", "\xc1", "\xdd\xff\xff\xff\xff", "\xdf\xff\xff\xff\xff\x00", "\xc6\x00\x00\x00\x02a", "\xdd\xff", "\x92\x01", "\xc9\xff\xff\xff\xff\x05"} {
		if wellFormed([]byte(text)) {
			t.Errorf("%x is accepted", text)
		}
	}
}
