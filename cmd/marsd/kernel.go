package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/spf13/cobra"

	"mars/cluster"
	"mars/cmd/internal/settings"
	"mars/device/kernel"
)

// openKernel sets the makers of block devices: FUSE always, the NBD driver of the kernel unless --kernel-nbd is off or auto does not find
// it.
func openKernel(s *settings.Settings) error {
	c, k := &s.Node, s.KernelConfig()
	fuse, err := kernel.OpenFuse(k, filepath.Join(c.NBDDir, "fuse"))
	if err != nil {
		return err
	}
	c.FuseDevices = cluster.FuseDevices(fuse)
	unprotected := becomeFlusher() // nbdfuse inherits it
	warn := sync.OnceFunc(func() {
		c.Log.Warn("no protection against deadlocks when memory is short: avoid heavy writes to block devices of this node", "err", unprotected)
	})
	if unprotected != nil {
		c.FuseDevices = warningFuse{fuse, warn}
	}
	if s.NBD == settings.KernelOff {
		return nil
	}
	found, err := kernel.Open(k)
	switch {
	case errors.Is(err, kernel.ErrNoNBD) && s.NBD == settings.KernelAuto:
		c.Log.Info("no block devices, only sockets", "err", err, "hint", "as root: modprobe nbd, then start marsd again; or marsadm attach-fuse")
		return nil
	case err != nil:
		return fmt.Errorf("--kernel-nbd: %w", err)
	}
	if unprotected != nil {
		warn()
	}
	c.BlockDevices = cluster.KernelDevices(found)
	return nil
}

// warningFuse logs the missing protection against deadlocks when a FUSE device is attached. There is no warning at the start, because
// most nodes without an NBD driver have no block devices.
type warningFuse struct {
	*kernel.Fuse
	warn func()
}

func (f warningFuse) Attach(spec kernel.Spec) cluster.BlockDevice {
	if spec.Socket != "" { // otherwise it only watches an inherited device, which is attached later
		f.warn()
	}
	return cluster.FuseDevices(f.Fuse).Attach(spec)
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
