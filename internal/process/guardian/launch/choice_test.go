package launch

import "testing"

func TestWhatRunsAfterADamagedMeshFile(t *testing.T) {
	for name, tc := range map[string]struct {
		found meshFinding
		want  meshChoice
	}{
		"a node that has not joined":       {meshFinding{missing: true}, runWithoutMesh},
		"a node that has left":             {meshFinding{missing: true, reload: true}, runWithoutMesh},
		"a valid file":                     {meshFinding{valid: true}, runTheFile},
		"a repaired file":                  {meshFinding{valid: true, reload: true, wasDamaged: true, waived: true}, runTheFile},
		"damage at startup":                {meshFinding{}, runDamaged},
		"a member's file lost at startup":  {meshFinding{missing: true, member: true}, runDamaged},
		"damage at a reload":               {meshFinding{reload: true}, keepRunning},
		"a member's file lost at a reload": {meshFinding{missing: true, member: true, reload: true}, keepRunning},
		"damage that lasts":                {meshFinding{reload: true, wasDamaged: true}, runDamaged},
		"cluster standalone":               {meshFinding{reload: true, waived: true}, runDamaged},
	} {
		if got := tc.found.choice(); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}

func TestWhatRunsAfterADamagedText(t *testing.T) {
	for name, tc := range map[string]struct {
		found textFinding
		want  textChoice
	}{
		"errors at startup":         {textFinding{first: true, newErrors: true}, runAsWritten},
		"no new error":              {textFinding{}, runAsWritten},
		"a new error":               {textFinding{newErrors: true}, keepWorkingParts},
		"a truncated file":          {textFinding{emptied: true}, refuseEmpty},
		"a release without a file":  {textFinding{emptied: true, released: true}, runAsWritten},
		"a release to a wrong file": {textFinding{released: true, newErrors: true}, keepWorkingParts},
	} {
		if got := tc.found.choice(); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}
