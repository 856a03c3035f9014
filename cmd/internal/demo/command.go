package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/input"
)

// options of the demo.
type options struct {
	// Keep leaves the cluster running and prints how to use it.
	Keep bool
	// Tour shows the commands of the original MARS and their symlinks instead.
	Tour bool
	// Dir is the directory of the nodes; empty means a new temporary one. A directory that is named must not exist yet,
	// and is removed at the end unless Keep is set.
	Dir string
	// Size of the replicated device in bytes, a multiple of 1 MiB. 0 means 128 MiB.
	Size int64
	// Exe is the marsd binary to run as daemons; empty means the running one.
	Exe string
	// Terminal says that out is one: progress is redrawn and colours are used,
	// the latter unless NO_COLOR is set.
	Terminal bool
	// NoColor switches colours off.
	NoColor bool
}

// Command is `marsd demo`.
func Command() *cobra.Command {
	o := options{Size: defaultSize}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "a cluster of three nodes on this machine, driven and explained step by step",
		Long: `Starts three nodes on 127.0.0.11 to 127.0.0.13 in a temporary directory, and applies a
cluster.yaml with one replicated block device. Then it kills the primary while an
application writes, and shows the automatic failover, its notification and the event log.
At last it destroys the file system, recovers to a point in time, and compares the disks.
It needs no root. The exit code is 0 if all checks have passed.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Terminal = term.IsTerminal(int(os.Stdout.Fd())) && os.Getenv("TERM") != "dumb"
			o.NoColor = os.Getenv("NO_COLOR") != ""
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			err := run(ctx, o, cmd.OutOrStdout())
			if err != nil && ctx.Err() != nil {
				return errors.New("interrupted; everything has been cleaned up")
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "leave the cluster running, and explain how to use it")
	cmd.Flags().BoolVar(&o.Tour, "tour", false, "show the commands of the original MARS and their symlinks instead")
	cmd.Flags().StringVar(&o.Dir, "dir", "", "directory to create for the nodes (a temporary one)")
	cmd.Flags().Var(input.NewFlag(&o.Size, "size", parseSize, input.FormatSize), "size",
		"size of the replicated device; a number alone counts in MiB")
	cmd.AddCommand(marsadmCommand(), checkCommand())
	return cmd
}

// marsadmCommand is marsadm inside marsd: with it, a cluster that was kept can be used although only marsd has been
// built.
func marsadmCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "marsadm COMMAND [ARGS]",
		Short:              "marsadm, for the cluster that demo --keep has left running",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if ctx == nil {
				ctx = context.Background()
			}
			ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			if code := cli.Run(ctx, args, os.Stdout, os.Stderr, cli.ProcessEnv()); code != 0 {
				os.Exit(code)
			}
			return nil
		},
	}
}

// parseSize reads a size. A number alone counts in MiB.
func parseSize(text string) (int64, error) {
	if n, err := input.Count(text); err == nil {
		text = fmt.Sprintf("%dM", n)
	}
	return input.Size(text, input.Binary)
}

// checkSize returns an error for sizes that leave no room beside the filesystem image.
func checkSize(n int64) error {
	if n < 2*imageSize || n > 1<<30 || n%(1<<20) != 0 {
		return fmt.Errorf("size of the device: %d MiB, must be %d..1024", n>>20, 2*imageSize>>20)
	}
	return nil
}
