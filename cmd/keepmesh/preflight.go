package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/operator/meshpreflight"
)

func preflightCommand() *cobra.Command {
	var wait time.Duration
	var notify bool
	cmd := &cobra.Command{
		Use:   "preflight [OWN-ADDRESS PEER-ADDRESS [FLOATING-ADDRESS]]",
		Short: "Test the network between all nodes, in both directions",
		Long: "In a cluster, all nodes send and listen at the same time. For each blocked path, the result names\n" +
			"the direction and the side that drops the packets.\n" +
			"\n" +
			"Before there is a cluster, run it on both hosts within the time of --for, each with its own address\n" +
			"first. With a floating address, it also tests whether the switch or cloud lets that address pass.\n" +
			"\n" +
			"With --notify, this node sends a test message through notify_alarm and smtp_alert instead.\n" +
			"\nExit codes: 0 all paths work, or all test messages were sent; 1 otherwise.",
		Example: "  keepmesh preflight\n  keepmesh preflight 10.0.0.11 10.0.0.12 10.0.0.100\n  keepmesh preflight --notify",
		Args: func(_ *cobra.Command, args []string) error {
			if notify && len(args) > 0 {
				return errors.New("--notify takes no addresses")
			}
			if len(args) == 1 || len(args) > 3 {
				return errors.New("give no address, two addresses, or three")
			}
			return nil
		},
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.Flags().DurationVar(&wait, "for", 20*time.Second, "how long to wait for the other host, if addresses are given")
	cmd.Flags().BoolVar(&notify, "notify", false, "send a test message through notify_alarm and smtp_alert")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if notify {
			return sendTestMessage(cmd)
		}
		var v preflight.Verdict
		var err error
		if len(args) == 0 {
			if err := probeDaemon(cmd); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), orderTimeout)
			defer cancel()
			v, err = daemon(cmd).Preflight(ctx)
		} else {
			ctx, cancel := context.WithTimeout(cmd.Context(), wait)
			defer cancel()
			if s, err := daemon(cmd).Status(ctx); err == nil && s.Cluster != "" {
				return errors.New("this node is in a cluster, so its ports are in use; run `keepmesh preflight` without addresses to test all its nodes")
			}
			v, err = betweenTwo(ctx, args[0], args[1], args[2:])
		}
		if err = answer(cmd, v, err, v.Write); err == nil && len(v.Findings)+len(v.Silent) > 0 {
			return exitError{code: 1}
		}
		return err
	}
	return cmd
}

// notifyTimeout exceeds the ten minutes that a mail relay may take to accept a text.
const notifyTimeout = 15 * time.Minute

func sendTestMessage(cmd *cobra.Command) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), notifyTimeout)
	defer cancel()
	result, err := daemon(cmd).TestNotify(ctx)
	err = answer(cmd, result, err, func(w io.Writer) {
		result.Write(w)
		if len(result.Deliveries) > 0 {
			return
		}
		if s, _ := daemon(cmd).Status(ctx); isWitness(&s) { // without a status, the general advice applies
			fmt.Fprintln(w, "A witness is the exception, and skips a notify_alarm that it lacks, that names a user, or that its pushed_commands does not allow.")
		}
	})
	if err == nil && !result.OK() {
		return exitError{code: 1}
	}
	return err
}

// betweenTwo tests the path to another host that runs the same command.
func betweenTwo(ctx context.Context, own, other string, floating []string) (preflight.Verdict, error) {
	var v preflight.Verdict
	var all []netip.Addr
	for _, text := range append([]string{own, other}, floating...) {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return v, fmt.Errorf("%q is not an IP address; give this host's address, the other host's, and optionally a floating one", text)
		}
		all = append(all, a)
	}
	source, peer := all[0], all[1]
	dev, err := interfaceOf(source)
	if err != nil {
		return v, err
	}
	port := preflight.Port{Interface: dev, Source: source, Peers: []netip.Addr{peer}}
	for _, vip := range all[2:] {
		if vip.Is4() != source.Is4() {
			return v, fmt.Errorf("%s and %s are of different families; give a floating address of the same family", vip, source)
		}
		port.VIPs = append(port.VIPs, vip)
	}
	return preflight.Pair(ctx, port, meshpreflight.KernelLacks)
}

func interfaceOf(a netip.Addr) (string, error) {
	list, err := net.Interfaces()
	if err != nil {
		return "", err
	}
	addresses, err := lan.AddressesByIndex()
	if err != nil {
		return "", err
	}
	for _, dev := range list {
		if slices.ContainsFunc(addresses[dev.Index], func(p netip.Prefix) bool { return p.Addr() == a }) {
			return dev.Name, nil
		}
	}
	return "", fmt.Errorf("no interface of this host has %s; give its own address first", a)
}
