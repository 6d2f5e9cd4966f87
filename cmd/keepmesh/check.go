package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/takeover"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func checkCommand() *cobra.Command {
	var nodeID string
	var allowWarnings bool
	cmd := &cobra.Command{
		Use: "check FILE", Short: "Validate a keepalived.conf or mesh.conf, and list each problem with its line and column", Args: cobra.ExactArgs(1),
		Example: "  keepmesh check /etc/keepalived/keepalived.conf\n  keepmesh check --node lb2 --json keepalived.conf\n  keepmesh check /etc/keepmesh/mesh.conf",
		Long: "Also checks the interfaces, scripts, users, keys and certificates of this machine, and points\n" +
			"out behavior that differs from keepalived and may need a change. FILE - is standard input.\n" +
			"Exit codes: 0 clean (notes allowed), 1 warnings only, 2 errors.",
		RunE: func(cmd *cobra.Command, args []string) error {
			opt := machine(fileReadAs(args[0], usualMesh(), nodeID))
			opt.AllowExecutable = isExecutableCopy(args[0])
			opt.Keepalived = takeover.InstalledKeepalived()
			opt.OwnName = ownUnit() == "keepmesh"
			opt.Mesh = meshOfThisHost()
			model, mesh, problems := loadEither(cmd, args[0], opt)
			if opt.AllowExecutable {
				problems = append(problems, config.Problem{
					Severity: config.Note, Pos: config.Pos{File: args[0]},
					Message: "the file is executable, so the daemon would refuse it", Hint: "install it with mode 0644 or 0600",
				})
			}
			if model != nil {
				problems = append(problems, translate.ClusterAdvice(model, meshOfThisHost())...)
				problems = append(problems, translate.SpeedAdvice(model, meshOfThisHost())...)
				problems = append(problems, translate.ConnectionsAdvice(model, meshOfThisHost())...)
				problems = append(problems, translate.KeepConnectionsAdvice(model, meshOfThisHost())...)
				problems = append(problems, translate.SourceAdvice(model)...)
				problems = append(problems, translate.LeaseAdvice(model, meshOfThisHost())...)
				problems = append(problems, translate.PoolAdvice(model, meshOfThisHost())...)
			}
			if !isForKeepalived(args[0], &opt) {
				problems = slices.DeleteFunc(problems, func(p config.Problem) bool { return p.Kind == config.KindExtension })
			}
			if mesh != nil {
				problems = append(problems, cluster.CheckHere(mesh, floatingAddresses(mesh, args[0], nodeID)...)...)
				problems = append(problems, separationProblems(cmd, mesh, args[0])...)
				slices.SortStableFunc(problems, func(a, b config.Problem) int { return cmp.Compare(a.Pos.Line, b.Pos.Line) })
			}
			problems = append([]config.Problem{}, problems...) // encode no problems as [], not null
			err := answer(cmd, problems, nil, func(w io.Writer) {
				counts := map[config.Severity]int{}
				for _, p := range problems {
					counts[p.Severity]++
					fmt.Fprintf(w, "%s: %s\n", p.Severity, p)
				}
				if st, err := os.Stat(args[0]); mesh == nil && err == nil && st.Mode().IsRegular() {
					// a pipe cannot be read twice
					writeDivergences(w, args[0], opt)
				}
				fmt.Fprintf(w, "%s, %s, %s\n", phrase.Plural(counts[config.Error], "error"), phrase.Plural(counts[config.Warning], "warning"), phrase.Plural(counts[config.Note], "note"))
			})
			worst := config.Worst(problems)
			if err != nil || worst == config.Note || worst == config.Warning && allowWarnings {
				return err
			}
			return exitError{code: int(worst)}
		},
	}
	cmd.Flags().StringVar(&nodeID, "node", "", "node name for @id lines (default: node_name in mesh.conf, or the host name)")
	cmd.Flags().BoolVar(&allowWarnings, "allow-warnings", false, "exit with 0 if there are only warnings, as for Ansible's validate")
	cmd.Flags().Bool("json", false, "print the problems as JSON")
	return cmd
}

// isForKeepalived reports whether this host's keepalived may read a file. It does not read a copy elsewhere, as
// on a CI runner, or the files of a cluster.
func isForKeepalived(file string, opt *config.Options) bool {
	abs, err := filepath.Abs(file)
	isInItsDirectory := err == nil && strings.HasPrefix(abs, filepath.Dir(config.DefaultFile)+"/")
	return isInItsDirectory && opt.Keepalived != (config.Release{}) && opt.Mesh == nil
}

// floatingAddresses returns the virtual addresses of the node that a mesh.conf describes. Without a pushed
// version, they are those of its daemon's file, or of a keepalived.conf beside mesh.conf.
func floatingAddresses(mesh *config.Mesh, meshFile, nodeID string) (out []netip.Addr) {
	if !mesh.MetricsListen.IsValid() {
		return nil // nothing else needs them
	}
	for _, file := range []string{launch.MemberFile(mesh.DataDir), filepath.Join(filepath.Dir(meshFile), "keepalived.conf")} {
		src, id := activeSource(meshFile, file, nodeID)
		if model, _ := config.Load(src, config.Options{NodeID: id}); model != nil {
			out = slices.AppendSeq(out, maps.Keys(translate.LeasedAddresses(model, mesh)))
		}
	}
	return out
}

// loadEither is config.LoadEither for a FILE argument, which may stand for standard input.
func loadEither(cmd *cobra.Command, file string, opt config.Options) (*config.Config, *config.Mesh, []config.Problem) {
	if file != stdinArgument {
		return config.LoadEither(file, opt)
	}
	source, err := sourceOf(cmd, file)
	if err != nil {
		return nil, nil, []config.Problem{{Severity: config.Error, Code: config.Fatal, Pos: config.Pos{File: stdinName}, Message: err.Error()}}
	}
	return config.LoadEitherFrom(source, opt)
}

// isExecutableCopy reports whether a file is executable and lies outside /etc. Configuration
// management validates such a temporary copy, and sets the mode only when it installs the file.
func isExecutableCopy(file string) bool {
	st, err := os.Stat(file)
	if err != nil || !st.Mode().IsRegular() || st.Mode()&0o111 == 0 {
		return false
	}
	abs, err := filepath.Abs(file)
	return err == nil && !strings.HasPrefix(abs, "/etc/")
}

// meshOfThisHost returns the usual mesh.conf, or nil if there is none that can be used.
func meshOfThisHost() *config.Mesh {
	file := usualMesh()
	if file == "" {
		return nil
	}
	mesh, _ := cluster.LoadMesh(file) // checking that file reports its problems
	return mesh
}

// writeDivergences prints where a configuration behaves differently than under keepalived.
func writeDivergences(w io.Writer, file string, opt config.Options) {
	for _, p := range config.Divergences(file, opt) {
		fmt.Fprintf(w, "unlike keepalived: %s\n", p)
	}
}
