package ipc

import (
	"bytes"
	"reflect"
	"testing"
)

func TestSnapshotDecodesUnchanged(t *testing.T) {
	var busy Stats
	counters := reflect.ValueOf(&busy).Elem()
	for n := range counters.NumField() {
		counters.Field(n).SetUint(uint64(n + 1))
	}
	for _, instances := range [][]InstanceStatus{
		nil,
		{},
		{{Name: `"Stats":`, VIPs: []string{"10.0.0.100"}}, {Name: "busy", Stats: busy}},
	} {
		want := &Message{Snapshot: &Snapshot{Seq: 7, Instances: instances, Groups: []GroupStatus{{Name: "G"}}}}
		encoded, err := encode(want)
		if err != nil {
			t.Fatal(err)
		}
		got, err := decode(encoded)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%s decodes to %+v", encoded, got.Snapshot)
		}
		if spare := cap(got.Snapshot.Instances) - len(instances); spare != 0 {
			t.Errorf("%d instances were allocated needlessly", spare)
		}
	}
}

func TestSnapshotOmitsCountersThatAreZero(t *testing.T) {
	instance := InstanceStatus{Stats: Stats{AdvertsReceived: 5}}
	encoded, err := encode(&Message{Snapshot: &Snapshot{Instances: []InstanceStatus{instance}}})
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(encoded, []byte(`"Stats":{"AdvertsReceived":5}`)) {
		t.Errorf("the message is %s", encoded)
	}
}
