package main

import (
	_ "embed"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// release is the version that this source becomes when it is tagged. The Makefile reads this line.
const release = "v1.0.0"

// version is set by the linker in builds by make. Otherwise main takes it from the build
// information.
var version string

// archived has the time, the hash and the description of the commit in a source archive, and a placeholder
// in a checkout; see .gitattributes. The Makefile reads the file too.
//
//go:embed archive.txt
var archived string

// archiveVersion returns the version of a source archive, or "" for the placeholder.
func archiveVersion(text string) string {
	fields := append(strings.Fields(text), "", "", "")
	seconds, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		return ""
	}
	if described := fields[2]; strings.HasPrefix(described, "v") {
		return described
	}
	return fmt.Sprintf("%s-%s.%.12s", release, time.Unix(seconds, 0).UTC().Format("20060102150405"), fields[1])
}

// versionOf returns the given version if there is one, or else the version that the go command has
// recorded. A commit that follows no tag is a pre-release, such as v1.0.0-20260102150405.0123456789ab.
func versionOf(linked string, read func() (*debug.BuildInfo, bool)) string {
	if linked != "" {
		return linked
	}
	info, ok := read()
	if !ok || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return release + "-unknown"
	}
	if commit, untagged := strings.CutPrefix(info.Main.Version, "v0.0.0-"); untagged {
		return release + "-" + strings.Replace(commit, "-", ".", 1)
	}
	return info.Main.Version
}

// buildDescription is the output of `keepmesh version --json`.
type buildDescription struct {
	Version  string `json:"version"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cobra.NoArgs,
		Long:    "The running daemons may be older; `keepmesh cluster members --wide` lists their versions.",
		Example: "  keepmesh version\n  keepmesh version --json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			b := buildDescription{Version: version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
			return answer(cmd, b, nil, func(w io.Writer) { fmt.Fprintf(w, "keepmesh %s (%s, %s)\n", b.Version, b.Go, b.Platform) })
		},
	}
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}
