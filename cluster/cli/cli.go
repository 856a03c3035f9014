// Package cli gives the programs in cmd the command line of marsadm, and the commands that marsd runs by itself.
package cli

import (
	"context"
	"io"
	"log/slog"
	"time"

	"mars/cluster/internal/cli/adm"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/controller"
	"mars/cluster/internal/controller/runner"
	"mars/internal/format/poolspec"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/person"
	"mars/symlinktree"
)

// Env is the environment of marsadm. The zero value is that of this process, without a terminal.
type Env struct {
	// InTerminal, OutTerminal and ErrTerminal are set if that standard stream is a terminal.
	InTerminal, OutTerminal, ErrTerminal bool
	// Getenv replaces os.Getenv.
	Getenv func(key string) string
	// SyncAll replaces the sync of all file systems.
	SyncAll func()
}

// Run runs one command line of marsadm, and returns its exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer, env Env) int {
	typed := env.InTerminal && env.OutTerminal && env.ErrTerminal && person.Typed()
	return adm.Run(ctx, args, stdout, stderr, adm.Env{Env: control.Env{Getenv: env.Getenv, SyncAll: env.SyncAll},
		Person: typed, OutTerminal: env.OutTerminal, Terminal: env.ErrTerminal})
}

// Manual returns the manual page of marsadm and, in Markdown, its commands and its differences from the original.
func Manual() (page, reference, differences string) {
	return adm.Manual(), adm.Reference(), adm.Differences
}

// CompletionScript returns the completion of marsadm for bash, zsh or fish.
func CompletionScript(shell string) (string, error) { return adm.CompletionScript(shell) }

// Maintain carries out the requests for the pools of a running node, removes the links of deleted logs, and runs cron
// at an interval (0: never), until ctx ends. pools and aliveWindow are the settings of marsd.
func Maintain(ctx context.Context, tree *symlinktree.Tree, pools string, cron, aliveWindow time.Duration, log *slog.Logger) {
	specs, err := poolspec.Append(nil, pools)
	if err != nil {
		log.Error("the node serves no pools", "err", err)
	}
	eventLog := eventlog.At(nil, tree.Root(), tree.Node())
	log = eventlog.WithActions(log, tree.Node(), func(events ...eventlog.Event) {
		_ = eventLog.Submit(events...) // a failure leaves a gap in the log
	})
	settings := controller.Maintenance{Pools: specs, Cron: cron, AliveWindow: aliveWindow}
	controller.RunMaintenance(ctx, runner.Node{Tree: tree, Log: log}, settings)
}
