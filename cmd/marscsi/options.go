package main

import (
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/spf13/cobra"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/format/conf"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// options are the flags of all commands.
type options struct{ node, root, account string }

func (o *options) check(*cobra.Command, []string) error {
	if err := symlinktree.ValidName(kube.MarsName(o.node)); err != nil {
		return fmt.Errorf("--node: %w", err)
	}
	return nil
}

var secretFile = filepath.Join(filepath.Dir(conf.DefaultFile), "secret")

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
