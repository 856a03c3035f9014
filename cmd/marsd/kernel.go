package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/spf13/cobra"

	"mars/cluster/daemon/export"
	"mars/cmd/internal/settings"
	"mars/device/kernel"
)

// openKernel sets the providers of block devices. FUSE is always one. A kernel driver is another, unless --block-device
// is off or auto finds none.
func openKernel(s *settings.Settings) error {
	c, k := &s.Node, s.KernelConfig()
	c.NBDDeadTimeout = k.DeadConn // also without a driver
	fuse, err := kernel.OpenFuse(k, filepath.Join(c.NBDDir, "fuse"))
	if err != nil {
		return err
	}
	c.FuseDevices = export.FuseDevices(fuse)
	risks := protectFromMemoryPressure()
	warn := sync.OnceFunc(func() {
		for _, risk := range risks {
			c.Log.Warn("no protection against deadlocks when memory is short: avoid heavy writes to block devices of this node",
				"err", risk)
		}
	})
	if len(risks) > 0 {
		c.FuseDevices = warningFuse{fuse, warn}
	}
	found, err := findDriver(s)
	if found == nil {
		return err
	}
	warn()
	c.BlockDevices = export.KernelDevices(found)
	return nil
}

// findDriver opens the driver that --block-device asks for; nil if there is none. It creates no device.
func findDriver(s *settings.Settings) (*kernel.Kernel, error) {
	left := kernel.UblkDevices(s.Node.Node)
	if s.BlockDevice() == settings.KernelOff {
		if len(left) > 0 {
			return nil, fmt.Errorf("--block-device is off, but %s still has a ublk device: "+
				"close it, and stop marsd with the former setting", left[0])
		}
		return nil, nil
	}
	found, err := kernel.Open(s.KernelConfig())
	switch {
	case errors.Is(err, kernel.ErrNoNBD) && s.BlockDevice() == settings.KernelAuto && len(left) == 0:
		s.Node.Log.Info("no block devices, only sockets",
			"err", err, "hint", "as root: modprobe nbd, then start marsd again; or marsadm attach-fuse")
	case err != nil:
		return nil, fmt.Errorf("--block-device or --kernel-nbd: %w", err)
	}
	return found, nil
}

// warningFuse logs the missing protection against deadlocks when a FUSE device is attached. There is no warning at the
// start, because most nodes without an NBD driver have no block devices.
type warningFuse struct {
	*kernel.Fuse
	warn func()
}

func (f warningFuse) Attach(spec kernel.Spec) export.BlockDevice {
	if spec.Socket != "" { // otherwise it only watches an inherited device, which is attached later
		f.warn()
	}
	return export.FuseDevices(f.Fuse).Attach(spec)
}

// dropCommand returns the command that runs kernel.DropUnserved.
func dropCommand() *cobra.Command {
	return &cobra.Command{
		Use: "drop-device DEVICE", Args: cobra.ExactArgs(1), SilenceUsage: true, SilenceErrors: true,
		Short: "Remove a ublk device that waits for marsd; its users get I/O errors",
		Long: "Requests to a ublk device wait for the next marsd without a time limit. If marsd cannot start,\n" +
			"this command removes the device. Its users get I/O errors, and lose what they have not synced.",
		Example: "  marsd drop-device /dev/mars/r0",
		RunE:    func(_ *cobra.Command, args []string) error { return kernel.DropUnserved(args[0]) },
	}
}

// claimCommand returns the hidden command that runs kernel.Claim: marsd starts it to take a device away from its users.
func claimCommand() *cobra.Command {
	return &cobra.Command{
		Use: kernel.ClaimCommand + " DEVICE", Hidden: true, Args: cobra.ExactArgs(1), SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return kernel.Claim(args[0], cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}
