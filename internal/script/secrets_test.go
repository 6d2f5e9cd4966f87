package script

import (
	"strings"
	"testing"
)

func TestLongArgumentIsMaskedInALineThatIsCutOff(t *testing.T) {
	c := capturing(t, `echo "cannot reach $1"`)
	c.Args = append(c.Args, "https://hunter2@host/"+strings.Repeat("x", maxLine))
	run := newExecutor(t, nil).Start(c, nil, waitTimeout, nil)
	await(t, run)
	if got, want := run.LastLine(), "cannot reach ******..."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestResolveErrorsRevealNoArgument(t *testing.T) {
	for _, c := range []Command{
		{Args: []string{"URL=/hunter2", "/bin/true"}},
		{Args: []string{"/bin/true hunter2"}},
		{Args: []string{"true hunter2"}},
		{Args: []string{"https://host/hunter2"}},
		{Args: []string{"/bin/true"}, User: "hunter2"},
		{Args: []string{"/bin/true"}, User: "root", Group: "hunter2"},
	} {
		if _, err := c.Resolve(Defaults{}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", c.Args, err)
		}
	}
}
