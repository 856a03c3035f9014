package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"mars/cmd/internal/csi"
	"mars/cmd/internal/kube"
)

func (o *options) service(name, help string, serve func(*csi.Driver, context.Context, string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: name, Short: help, Example: "  marscsi " + name + " --node worker-1", Args: cobra.NoArgs, PreRunE: o.check,
	}
	socket := cmd.Flags().String("socket", "/run/csi/socket", "unix socket of the service")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		api, err := kube.InCluster(o.account)
		if err != nil {
			return err
		}
		d := &csi.Driver{
			Host: kube.MarsName(o.node), Pod: os.Getenv("POD_NAME"), Admin: o.client(), Platform: api, Workloads: api, Log: slog.Default(),
		}
		return serve(d, cmd.Context(), *socket)
	}
	return cmd
}
