package host

import (
	"reflect"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestEverySettingOfMeshConfHasAReloadEffect(t *testing.T) {
	mesh := reflect.TypeFor[config.Mesh]()
	for field := range mesh.Fields() {
		if _, isListed := reloadEffects[field.Name]; !isListed {
			t.Errorf("reloadEffects lacks config.Mesh.%s. Its zero value must mean the default, because a restart from an earlier release leaves it zero", field.Name)
		}
	}
	if len(reloadEffects) != mesh.NumField() {
		t.Errorf("reloadEffects has %d fields, but config.Mesh has %d", len(reloadEffects), mesh.NumField())
	}
	for field := range reflect.TypeFor[SessionConfig]().Fields() {
		if reloadEffects[field.Name]&NewSession == 0 {
			t.Errorf("SessionConfig.%s would be stale after a reload", field.Name)
		}
	}
}

func TestReloadHasOnlyTheEffectsOfTheChangedSettings(t *testing.T) {
	for want, changed := range map[ReloadEffect]config.Mesh{
		NewSession: {Port: 1}, NewListener: {HTTPPageOff: true}, NewSession | NewListener: {DataDir: "/data"}, ReadWhenUsed: {FailoverSpeed: "quick"},
	} {
		for _, effect := range []ReloadEffect{NewSession, NewListener} {
			if got := effect.IsNeeded(&config.Mesh{}, &changed); got != (want&effect != 0) {
				t.Errorf("effect %d is needed for %+v: %v", effect, changed, got)
			}
		}
	}
}
