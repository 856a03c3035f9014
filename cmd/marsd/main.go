// Command marsd is the daemon of one node. It exchanges the symlink tree with the other nodes, and brings every
// resource into the desired state that the tree describes.
package main

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/spf13/cobra"

	"mars/cmd/internal/demo"
	"mars/cmd/internal/settings"
	"mars/internal/format/schema"
	"mars/internal/sys/build"
)

// maxThreads replaces the limit of 10,000 of Go. Each resource can hold several threads while its disk is stalled.
const maxThreads = 100_000

// spareProcs is added to GOMAXPROCS for goroutines that wait in the kernel for a client or the disk. If these hold all
// processors of the runtime, it takes them away in each such call, which costs more thread switches than the request.
// The runtime then no longer follows changes of a cgroup's CPU limit. The environment variable GOMAXPROCS overrides all
// this.
const spareProcs = 6

func main() {
	debug.SetMaxThreads(maxThreads)
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + spareProcs)
	}
	if err := newCommand().Execute(); err != nil {
		fmt.Fprintln(os.Stderr, "marsd:", err)
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	s := settings.New()
	check, show := false, false
	cmd := &cobra.Command{
		Use:   "marsd",
		Short: "replicate block devices asynchronously over any distance",
		Long: `marsd is the daemon of one node. It reads the desired state from the symlink tree
(--root), carries it out, and writes its status into that tree. marsadm and ln -s
are its user interface. "marsd demo" shows everything on this machine.`,
		Version:      build.Version(),
		Args:         cobra.NoArgs,
		SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := s.Complete(cmd.Flags()); err != nil {
				return err
			}
			if show {
				s.Print(cmd.OutOrStdout())
			}
			if check || show {
				for _, w := range slices.Concat(s.Warnings(), s.MissingPools(), s.ExposedURLs()) {
					fmt.Fprintln(cmd.ErrOrStderr(), "marsd: warning:", w)
				}
				if err := s.CheckStart(); err != nil {
					return err
				}
				s.Node.Log = slog.New(slog.DiscardHandler)
				if _, err := findDriver(s); err != nil {
					return err
				}
				fmt.Fprintln(cmd.OutOrStdout(), "marsd: the settings are in order")
				if os.Getenv(schema.ReloadFeaturesEnv) != "" {
					fmt.Fprint(cmd.OutOrStdout(), schema.ReloadFeatures)
				}
				return nil
			}
			return run(cmd.Context(), s)
		},
	}
	s.Flags(cmd.Flags())
	cmd.Flags().BoolVar(&check, "check", false, "list everything that would keep marsd from starting, and exit")
	cmd.Flags().BoolVar(&show, "print", false, "print the effective value of each setting, and continue as with --check")
	cmd.AddCommand(demo.Command(), nbdClientCommand(&s.Node), reloadCommand(), claimCommand(), dropCommand(), libvirtCommand())
	cmd.AddCommand(shutdownCommands()...)
	return cmd
}
