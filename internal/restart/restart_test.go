package restart

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Each sample has a value in every field of its format. All of them must survive decoding.
func TestEveryFormatDecodesCompletely(t *testing.T) {
	for format := 2; format <= Format; format++ {
		for name, state := range map[string]any{"daemon": &Daemon{}, "vrrp": &VRRP{}, "control": &Control{}} {
			file := fmt.Sprintf("testdata/format-%d/%s.json", format, name)
			sample, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			decoder := json.NewDecoder(bytes.NewReader(sample))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(state); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			if again := generic(t, state); !includes(again, generic(t, json.RawMessage(sample))) {
				t.Errorf("%s is read as %v", file, again)
			}
		}
	}
}

func generic(t *testing.T, v any) (out any) {
	t.Helper()
	text, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// includes reports whether a JSON value has all that another has. Objects may have more keys.
func includes(whole, part any) bool {
	switch part := part.(type) {
	case map[string]any:
		object, _ := whole.(map[string]any)
		for key := range part {
			if !includes(object[key], part[key]) {
				return false
			}
		}
		return true
	case []any:
		list, _ := whole.([]any)
		for n := range part {
			if len(list) != len(part) || !includes(list[n], part[n]) {
				return false
			}
		}
		return true
	}
	return reflect.DeepEqual(whole, part)
}

// The two messages that cross releases keep their bytes, and the state comes after all other files.
func TestMessagesBetweenReleases(t *testing.T) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(ends[1])
	conn, err := ipc.New(ends[0], true)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	files := Files{}
	defer files.Close()
	for _, err := range []error{
		conn.Send(&ipc.Message{HandOver: &ipc.HandOver{}}, nil), files.SetState(&Control{}), files.Add(BFDFile("B1"), ends[1]), files.Send(conn),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{`{"HandOver":{}}`, `{"HandedOver":{"Name":"bfd B1"}}`, `{"HandedOver":{"Name":"state"}}`} {
		packet := make([]byte, 100)
		n, _, err := unix.Recvfrom(ends[1], packet, unix.MSG_DONTWAIT)
		if err != nil || string(packet[:n]) != want {
			t.Fatalf("want %s, got %q and %v", want, packet, err)
		}
	}
}
