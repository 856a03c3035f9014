// Command marscsi is the CSI driver of MARS for Kubernetes. It also starts marsd in its pod.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"mars/cmd/internal/csi"
	"mars/cmd/internal/kube"
	"mars/internal/sys/build"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	err := newCommand().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "marscsi:", err)
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use:     "marscsi",
		Short:   "provide replicated volumes to Kubernetes",
		Long:    "marscsi is the CSI driver " + csi.Name + ". The manifests in packaging/kubernetes run its commands.",
		Version: build.Version(), SilenceUsage: true, SilenceErrors: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	flags := cmd.PersistentFlags()
	flags.StringVar(&o.node, "node", os.Getenv("NODE_NAME"), "name of this node in Kubernetes (NODE_NAME)")
	flags.StringVar(&o.root, "root", "", "directory of the symlink tree (MARS_ROOT, or /mars)")
	flags.StringVar(&o.account, "account", kube.AccountDir, "directory with the files of the service account")
	cmd.AddCommand(
		o.service("controller", "create, enlarge and delete volumes and snapshots", (*csi.Driver).ServeController),
		o.service("node", "mount volumes on this node", (*csi.Driver).ServeNode),
		o.marsd(), o.ready())
	return cmd
}
