package host

import (
	"reflect"
	"testing"
)

// Everyone who writes a service, or a test of one, has to know the whole interface.
func TestHostInterfaceStaysSmall(t *testing.T) {
	if n := reflect.TypeFor[Host]().NumMethod(); n > 12 {
		t.Errorf("Host has %d methods; a method that only one service needs belongs in that service's settings", n)
	}
}
