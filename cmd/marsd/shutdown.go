package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"mars/cmd/internal/settings"
	"mars/cmd/internal/shutdown"
	"mars/symlinktree"
)

// shutdownCommands returns the hidden commands that the packaged units run in a shutdown, before and after marsd stops.
func shutdownCommands() []*cobra.Command {
	return []*cobra.Command{shutdownCommand(shutdown.ReleaseCommand, releaseDevices), shutdownCommand("drop-left-devices", dropLeftDevices)}
}

// shutdownCommand returns a command with the flags of marsd. A mistake in the file of settings does not stop it,
// because the file may have changed since marsd has read it.
func shutdownCommand(name string, run func(*cobra.Command, *settings.Settings) error) *cobra.Command {
	return &cobra.Command{
		Use: name + " [FLAGS]", Hidden: true, DisableFlagParsing: true, SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := settings.Read(args)
			if s == nil {
				return err
			}
			return errors.Join(err, run(cmd, s))
		},
	}
}

// releaseStepLimit is the time that systemd gives to one step of release-devices, such as an unmount with much to
// write.
const releaseStepLimit = 5 * time.Minute

func extendTimeout() { notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", releaseStepLimit.Microseconds())) }

func releaseDevices(cmd *cobra.Command, s *settings.Settings) error {
	// A device that refuses new users has only the link of udev.
	devices := linkedDevices(s.Kernel.Dir, filepath.Join("/dev/disk/by-mars", s.Node.Node))
	return shutdown.Release(cmd.Context(), devices, cmd.OutOrStdout(), extendTimeout)
}

// deviceName matches the kinds of devices that marsd makes.
var deviceName = regexp.MustCompile(`^(nbd|ublkb|loop)[0-9]+$`)

// linkedDevices returns the names of the devices to which the links of marsd in some directories lead. A directory can
// also have other entries, for example if dev-dir is /dev.
func linkedDevices(dirs ...string) (names []string) {
	for _, dir := range dirs {
		links, _ := filepath.Glob(filepath.Join(dir, "*"))
		for _, link := range links {
			node, _ := os.Readlink(link)
			if name := filepath.Base(node); deviceName.MatchString(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// dropLeftDevices removes the devices that wait for the next marsd, so that their users get errors and the shutdown
// continues. It refuses while any marsd runs, because the marsd of another unit or of a container can serve this node
// from another root.
func dropLeftDevices(cmd *cobra.Command, s *settings.Settings) error {
	if running, ok := shutdown.LastingLockHolder(cmd.Context(), symlinktree.DaemonLock, extendTimeout); ok {
		return fmt.Errorf("%s still runs, and may serve the devices", running)
	}
	s.Node.Log = slog.New(slog.DiscardHandler)
	driver, err := findDriver(s)
	if driver == nil {
		return err
	}
	left, err := driver.Held(nil)
	for name, index := range left {
		fmt.Fprintf(cmd.OutOrStdout(), "dropping the device of %s, which no marsd serves: its users lose their unflushed writes\n", name)
		err = errors.Join(err, driver.Drop(cmd.Context(), name, index, true))
	}
	return err
}
