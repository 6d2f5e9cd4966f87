// Package web embeds the status page that http_listen serves, and the OpenAPI description. The page
// loads nothing from other hosts.
package web

import (
	"embed"
	"strings"
	"sync"
)

var (
	//go:embed page.html
	frame string
	//go:embed js/*.js
	scripts embed.FS
)

// Style is inlined in the page, and allowed by its hash when the page is served.
//
//go:embed page.css
var Style string

// Script is the files of js/ in one script. It is inlined and allowed like Style.
var Script = joinScripts("dom", "patch", "time", "model", "search", "alarms", "summary", "timeline", "instances", "nodes", "checks", "events",
	"moves", "config", "api", "main")

// joinScripts concatenates files of js/. They share one scope, and run in the given order.
func joinScripts(names ...string) string {
	parts := []string{`"use strict";`}
	for _, name := range names {
		text, err := scripts.ReadFile("js/" + name + ".js")
		if err != nil {
			panic(err) // the files are embedded, so every test of this package would fail
		}
		parts = append(parts, string(text))
	}
	return strings.Join(parts, "\n")
}

// Page returns the complete HTML page.
var Page = sync.OnceValue(func() []byte {
	return []byte(strings.NewReplacer("/* page.css */", Style, "/* page.js */", Script).Replace(frame))
})

// OpenAPI describes every route of the API.
//
//go:embed openapi.json
var OpenAPI []byte
