// Command marscsi is the CSI driver of MARS for Kubernetes. It also starts marsd in its pod.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"mars/cluster/admin"
	"mars/cmd/internal/csi/bootstrap"
	"mars/cmd/internal/csi/driver"
	"mars/cmd/internal/csi/kube"
	"mars/internal/sys/build"
	"mars/internal/sys/conffile"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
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

// options are the flags of all commands.
type options struct{ node, root, account string }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use:     "marscsi",
		Short:   "provide replicated volumes to Kubernetes",
		Long:    "marscsi is the CSI driver " + driver.Name + ". The manifests in packaging/kubernetes run its commands.",
		Version: build.Version(), SilenceUsage: true, SilenceErrors: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	flags := cmd.PersistentFlags()
	flags.StringVar(&o.node, "node", os.Getenv("NODE_NAME"), "name of this node in Kubernetes (NODE_NAME)")
	flags.StringVar(&o.root, "root", "", "directory of the symlink tree (MARS_ROOT, or /mars)")
	flags.StringVar(&o.account, "account", kube.AccountDir, "directory with the files of the service account")
	cmd.AddCommand(
		o.service("controller", "create, enlarge and delete volumes and snapshots", (*driver.Driver).ServeController),
		o.service("node", "mount volumes on this node", (*driver.Driver).ServeNode),
		o.marsd(), o.ready())
	return cmd
}

func (o *options) check(*cobra.Command, []string) error {
	if err := symlinktree.ValidName(kube.MarsName(o.node)); err != nil {
		return fmt.Errorf("--node: %w", err)
	}
	return nil
}

var secretFile = filepath.Join(filepath.Dir(conffile.Default), "secret")

func (o *options) client() *admin.Client {
	return admin.New(admin.Config{Root: o.root, Node: kube.MarsName(o.node), SecretFile: secretFile, Observer: logEvent})
}

func logEvent(e admin.Event) {
	switch e.Kind {
	case admin.EventInfo:
		slog.Info(e.Text, logkey.Action, e.Operation, logkey.Resource, e.Resource)
	case admin.EventWarning:
		slog.Warn(e.Text, logkey.Action, e.Operation, logkey.Resource, e.Resource)
	}
}

func (o *options) service(name, help string, serve func(*driver.Driver, context.Context, string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: name, Short: help, Example: "  marscsi " + name + " --node worker-1", Args: cobra.NoArgs, PreRunE: o.check,
	}
	socket := cmd.Flags().String("socket", "/run/csi/socket", "unix socket of the service")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		api, err := kube.InCluster(o.account)
		if err != nil {
			return err
		}
		d := &driver.Driver{Host: kube.MarsName(o.node), Pod: os.Getenv("POD_NAME"), Admin: o.client(), Platform: api, Log: slog.Default()}
		return serve(d, cmd.Context(), *socket)
	}
	return cmd
}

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
		n := bootstrap.Node{
			Host: kube.Host{Name: o.node, Address: args[0]}, SecretFile: secretFile, Admin: o.client(), API: api, Log: slog.Default(),
		}
		if err := n.WriteSettings(*settings, conffile.Default); err != nil {
			return err
		}
		if err := n.Enter(cmd.Context()); err != nil {
			return err
		}
		line := []string{program, "--config", conffile.Default}
		if o.root != "" {
			line = append(line, "--root", o.root)
		}
		return syscall.Exec(program, line, os.Environ())
	}
	return cmd
}

func (o *options) ready() *cobra.Command {
	return &cobra.Command{
		Use: "ready", Short: "succeed if this node is in the cluster and its marsd runs",
		Example: "  marscsi ready --node worker-1", Args: cobra.NoArgs, PreRunE: o.check,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch st, err := o.client().NodeStatus(cmd.Context()); {
			case err != nil:
				return err
			case !st.Joined:
				return errors.New("this node has not joined the cluster yet")
			case !st.Running:
				return errors.New("marsd does not run")
			}
			return nil
		},
	}
}
