package stricttls

import "testing"

// The result does not depend on how the peer's bytes are split into reads.
func FuzzSHA1Filter(f *testing.F) {
	f.Add([]byte("\x16\x03\x03\x00\x03\x0f\x00\x00\x16\x03\x03\x00\x03\x02\x02\x01"))
	f.Add([]byte("\x14\x03\x03\x00\x01\x01\x16\x03\x03\x00\x06\x0f\x00\x00\x02\x02\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		whole, split, found := new(filter), new(filter), false
		for n := range data {
			found = found || !split.encrypted && split.findsSHA1(data[n:n+1])
		}
		if whole.findsSHA1(data) != found {
			t.Errorf("byte by byte, SHA-1 is found: %v", found)
		}
	})
}
