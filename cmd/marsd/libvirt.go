package main

import (
	"github.com/spf13/cobra"

	"mars/cluster/admin"
	"mars/cmd/internal/libvirt"
	"mars/cmd/internal/settings"
	"mars/internal/format/conf"
)

// libvirtCommand returns the hidden command that the packaged hook of libvirt runs.
func libvirtCommand() *cobra.Command {
	return &cobra.Command{
		Use: "libvirt-hook GUEST OPERATION ...", Hidden: true, Args: cobra.MinimumNArgs(2), SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			s := settings.New()
			hook := libvirt.Hook{Admin: admin.New(admin.Config{}), DeviceDir: s.KernelConfig().Dir, SocketDir: s.Node.NBDDir,
				GuestDir: "/etc/libvirt/qemu", NoteDir: "/run/libvirt/mars"}
			lines, _ := conf.ReadFile(conf.DefaultFile) // a mistake in the file must not stop guests that do not use marsd
			for _, l := range lines {
				switch l.Name {
				case "dev-dir":
					hook.DeviceDir = l.Value
				case "nbd-dir":
					hook.SocketDir = l.Value
				}
			}
			return hook.Run(cmd.Context(), args[1], cmd.InOrStdin())
		},
	}
}
