package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lab/console"
)

// A push replaces the whole configuration, and --yes hides the question that says what is lost.
func TestTypedPushesAsk(t *testing.T) {
	// The first push of a new cluster can lose nothing, and a job cannot answer.
	allowed := map[string]int{"README.md": 1, "docs/tutorial.md": 1, "docs/push.md": 1}
	unasked := regexp.MustCompile(`keepmesh config (push|edit|rollback).* (--yes|-y)\b`)
	for _, d := range documents(t) {
		count := 0
		for _, b := range d.blocks {
			if (b.kind == "console" || b.kind == "sh") && d.name != "docs/reference/commands.md" {
				count += len(unasked.FindAllString(b.text, -1))
			}
		}
		if count != allowed[d.name] {
			t.Errorf("%s has %d pushes with --yes, want %d", d.name, count, allowed[d.name])
		}
	}
}

func TestEditsFitTheRecommendedFile(t *testing.T) {
	recommended, err := os.ReadFile(filepath.Join(repository, "deploy/examples/two-nodes.conf"))
	if err != nil {
		t.Fatal(err)
	}
	withoutSpeed := strings.Replace(string(recommended), "    failover_speed quick\n", "", 1) // some pages add it
	for _, d := range documents(t) {
		for _, b := range d.blocks {
			if b.kind != "diff" {
				continue
			}
			text, err := console.Edit(strings.Split(strings.TrimSuffix(b.text, "\n"), "\n")).Apply(withoutSpeed)
			if err != nil {
				t.Errorf("%s:%d: %v", d.name, b.line, err)
			}
			_, problems := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{NodeID: "lb1"})
			for _, p := range problems {
				if p.Severity != config.Note {
					t.Errorf("%s:%d: %s", d.name, b.line, p)
				}
			}
		}
	}
}
