package web

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

func TestPageContainsEveryScript(t *testing.T) {
	names, err := fs.Glob(scripts, "js/*")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		if text, err := scripts.ReadFile(name); err != nil || !strings.Contains(string(Page()), string(text)) {
			t.Errorf("%s is missing from the page: %v", name, err)
		}
	}
}

// Names, reasons and the output of scripts come from users, and must never be parsed as HTML.
func TestScriptNeverParsesMarkup(t *testing.T) {
	sinks := regexp.MustCompile(`(?i)innerHTML|outerHTML|insertAdjacentHTML|document\.write|DOMParser|createContextualFragment|</script`)
	if found := sinks.FindString(Script); found != "" {
		t.Errorf("the script contains %s", found)
	}
}
