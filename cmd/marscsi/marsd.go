package main

import (
	"log/slog"
	"os"
	"os/exec"
	"syscall"

	"github.com/spf13/cobra"

	"mars/cmd/internal/kube"
	"mars/internal/format/conf"
)

func (o *options) marsd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "marsd ADDRESS", Short: "create or join the cluster with this address, and execute marsd",
		Example: "  marscsi marsd 10.0.0.1 --node worker-1", Args: cobra.ExactArgs(1), PreRunE: o.check,
	}
	settings := cmd.Flags().String("settings", "/etc/mars-settings", "directory with NODE.conf or marsd.conf")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, err := kube.InCluster(o.account)
		if err != nil {
			return err
		}
		program, err := exec.LookPath("marsd")
		if err != nil {
			return err
		}
		n := bootstrapNode{
			Host: kube.Host{Name: o.node, Address: args[0]}, SecretFile: secretFile, Admin: o.client(), API: api, Log: slog.Default(),
		}
		if err := n.WriteSettings(*settings, conf.DefaultFile); err != nil {
			return err
		}
		if err := n.Enter(cmd.Context()); err != nil {
			return err
		}
		line := []string{program, "--config", conf.DefaultFile}
		if o.root != "" {
			line = append(line, "--root", o.root)
		}
		return syscall.Exec(program, line, os.Environ())
	}
	return cmd
}
