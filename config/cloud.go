package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// CloudAddress is the value of cloud_address. It names the provider that moves an instance's
// addresses in a network without ARP.
type CloudAddress struct {
	Provider string // exec, or the name of a cloud
	Options  []string
	Program  *ScriptSpec // only for exec
	// Skipped lists the addresses that are not moved because the provider moves them together with
	// those of another instance. Conflicts describes such cases on that other instance.
	Skipped   []netip.Addr
	Conflicts []string
	// Own is an address of the instance on which this node depends. If it is valid, the node is unfit
	// and has the provider move nothing.
	Own netip.Addr
}

// Secret returns the option that names the provider's credentials file, and that file. Both are
// empty if none is needed.
func (c *CloudAddress) Secret() (option, file string) {
	switch c.Provider {
	case "aws":
		option = "credentials" // without it, the EC2 instance's role is used
	case "hetzner":
		option, file = "token", "/etc/keepmesh/hetzner.token"
	}
	return option, cmp.Or(c.option(option), file)
}

// option returns the value of an option, or "".
func (c *CloudAddress) option(name string) string {
	for n := 0; n+1 < len(c.Options); n += 2 {
		if c.Options[n] == name {
			return c.Options[n+1]
		}
	}
	return ""
}

// CloudExec is the provider that calls the operator's own program.
const CloudExec = "exec"

var cloudProviders = []string{CloudExec, cloudoptions.AWS, cloudoptions.Hetzner}

// validate returns the first error in the options. A *cloudoptions.UnusableError is only a warning.
func (c *CloudAddress) validate() error {
	_, err := cloudoptions.Parse(c.Provider, c.Options, cloudoptions.IsGuarded())
	return err
}

// cloudSecs is a number of seconds that is left out of dumps if it is not set.
func cloudSecs(lo, hi int64, f field[time.Duration]) codec {
	return optional(f, secsText, oneValue(func(d *decoder, s *stmt, t Token) {
		if n, ok := d.number(s, t, lo, hi); ok {
			*f(d) = time.Duration(n) * time.Second
		}
	}))
}

func cloudAddress(d *decoder, s *stmt, t Token) {
	if !slices.Contains(cloudProviders, t.Text) {
		d.failAt(s, t, fmt.Sprintf("provider %q is unknown", printable(t.Text)), strings.Join(cloudProviders, ", "))
		return
	}
	c := &CloudAddress{Provider: t.Text}
	if t.Text == CloudExec {
		if len(s.args) < 2 {
			d.fail(s, "names no program", "cloud_address exec PROGRAM")
			return
		}
		if c.Program = d.cloudProgram(s); c.Program == nil {
			return
		}
		d.scripts = append(d.scripts, scriptUse{spec: c.Program, keyword: s.kw.Name, path: d.path(0)})
	} else {
		for _, a := range s.args[1:] {
			c.Options = append(c.Options, a.Text)
		}
		if err := c.validate(); err != nil && !errors.As(err, new(*cloudoptions.UnusableError)) {
			d.fail(s, err.Error(), "usage: "+s.kw.Name+" "+s.kw.Args)
			return
		}
	}
	d.inst.Cloud = c
}

// cloudProgram reads the arguments of exec like any other command.
func (d *decoder) cloudProgram(s *stmt) *ScriptSpec {
	t := s.args[1]
	sp := &ScriptSpec{Line: t.Text, User: s.arg(2).Text, Group: s.arg(3).Text, Pos: t.Pos}
	var quote byte
	if sp.Args, quote = SplitCommand(sp.Line); quote != 0 || len(sp.Args) == 0 {
		d.failAt(s, t, fmt.Sprintf("%q is not a command", printable(sp.Label())), "the path of a program; quote it together with its arguments")
		return nil
	}
	if !d.mayRun(sp, d.path(0), s.kw.Name) {
		return nil
	}
	return sp
}

// checkCloud validates cloud_address. An error that concerns only this node keeps it, or the node would
// look like a spare although no address would follow it.
func (d *decoder) checkCloud(i *Instance, say sayFunc) {
	if i.Cloud == nil {
		for _, keyword := range []string{"cloud_poll_interval", "cloud_read_timeout", "cloud_move_timeout"} {
			if i.Has(keyword) && !i.Has("cloud_address") {
				say(keyword, Warning, OursOnly, "has no effect without cloud_address", "remove it")
			}
		}
		return
	}
	drop := func(message, hint string) {
		say("cloud_address", Error, OursOnly, message+", the provider is not called", hint)
		i.Cloud = nil
	}
	moves := i.CloudMoves()
	at := slices.IndexFunc(moves, func(m CloudMove) bool { return m.Prefix.IsSingleIP() && d.isOwn(i, m.Prefix.Addr()) })
	switch {
	case i.Priority == 255:
		drop("conflicts with priority 255, because an address owner's addresses never move", "a priority below 255")
		return
	case len(moves) == 0:
		drop("has no address to move", "virtual_ipaddress { ADDRESS ... }")
		return
	case at >= 0:
		i.Cloud.Own = moves[at].Prefix.Addr()
		say("cloud_address", Error, OursOnly, i.Cloud.Own.String()+" is this node's own address; moving it would make the node unreachable, the provider is not called",
			"give the interface a second private address, and move that")
		return
	}
	if unusable, ok := errors.AsType[*cloudoptions.UnusableError](i.Cloud.validate()); ok {
		say("cloud_address", divergent, OursOnly, unusable.Problem+", the provider is not called", unusable.Remedy)
	}
	if option, file := i.Cloud.Secret(); d.examinesFiles() && path.IsAbs(file) {
		switch x, err := fsguard.Do(file, func() (fs.FileInfo, error) { return fs.Stat(d.opt.Scripts, path.Clean(file)[1:]) }); {
		case errors.Is(err, fs.ErrNotExist):
			say("cloud_address", divergent, OursOnly, file+" does not exist, the provider is not called", "write the "+option+" into it, mode 0600")
		case err == nil && x.Mode().Perm()&0o077 != 0:
			say("cloud_address", divergent, OursOnly, file+" is readable by other users, the provider is not called", "chmod 0600 "+file)
		case err == nil:
			if err := d.secretError(i.Cloud.Provider, file, x); err != nil {
				say("cloud_address", divergent, OursOnly, err.Error()+", the provider is not called", "write the "+option+" into it")
			}
		}
	}
}

// secretError validates a credentials file. One that this user may not read passes, because the
// daemon usually has more rights.
func (d *decoder) secretError(provider, file string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() || info.Size() > cloudoptions.MaxSecretSize {
		return fmt.Errorf("%s is not a regular file of at most %d bytes", file, cloudoptions.MaxSecretSize)
	}
	text, err := fsguard.Do(file, func() ([]byte, error) { return fs.ReadFile(d.opt.Scripts, path.Clean(file)[1:]) })
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nil
	case err != nil:
	case provider == "aws":
		_, err = cloudoptions.ParseAWSKeys(file, string(text))
	default:
		_, err = cloudoptions.ParseToken(file, string(text))
	}
	return err
}

// cloudCommands matches the CLI and API calls with which scripts move addresses.
var cloudCommands = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\b(aws\s+(\S+\s+)*ec2|hcloud|gcloud|az\s+network|openstack|oci\s+network|doctl|ec2-assign\S*|robot-ws\.your-server\.de|curl\b.*\b(api\.hetzner\.cloud|amazonaws\.com|googleapis\.com|management\.azure\.com|api\.ovh\.com))\b`)
})

// adviseCloud warns about scripts that move an address which cloud_address also moves. The two
// could undo each other.
func (d *decoder) adviseCloud(i *Instance) {
	if i.Cloud == nil || d.opt.Scripts == nil {
		return
	}
	scripts := []*ScriptSpec{i.Notify.Master, i.Notify.Any}
	for _, g := range d.cfg.SyncGroups {
		if g.Name == i.SyncGroup {
			scripts = append(scripts, g.Notify.Master, g.Notify.Any)
		}
	}
	for _, s := range scripts {
		if s == nil {
			continue
		}
		call := cloudCommands().FindString(s.Line)
		if call == "" {
			call = cloudCommands().FindString(d.scriptText(s.Args[0]))
		}
		if call != "" {
			d.report(s.Pos, divergent, OursOnly, i.path(), "cloud_address",
				fmt.Sprintf("%s calls %s, and cloud_address moves the addresses as well", printable(ProgramLabel(s.Args[0])), printable(strings.Fields(call)[0])),
				"remove the call from the script; two programs that move an address can undo each other")
		}
	}
}

// scriptText returns the start of a script without comments, or "" if there is no file.
func (d *decoder) scriptText(command string) string {
	x := d.scriptFile(command)
	if x.err != nil {
		return ""
	}
	head, _ := fsguard.Do(x.file, func() (string, error) { return scriptHead(d.opt.Scripts, x.file), nil }) // this is only for advice
	lines := slices.Collect(strings.Lines(head))
	return strings.Join(slices.DeleteFunc(lines, func(l string) bool { return strings.HasPrefix(strings.TrimSpace(l), "#") }), "")
}

func (c *CloudAddress) text() string {
	if c.Program != nil {
		return c.Provider + " " + quoteScript(c.Program)
	}
	return strings.Join(append([]string{c.Provider}, c.Options...), " ")
}
