package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/cluster"
	"mars/cluster/controller"
	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/cmd/internal/settings"
	"mars/internal/format/conf"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/build"
	"mars/internal/sys/wait"
)

// run serves until SIGTERM or SIGINT. SIGHUP reads the settings again, SIGUSR2 executes the installed program.
func run(ctx context.Context, s *settings.Settings) error {
	hup, usr2 := caught(syscall.SIGHUP), caught(syscall.SIGUSR2)
	caught(syscall.SIGPIPE) // a write to a closed standard error fails, and does not kill marsd
	if err := s.Validate(); err != nil {
		return err
	}
	execAsFlusher()
	level := new(slog.LevelVar)
	level.Set(s.LogLevel)
	handler, lostMessages := newLogHandler(os.Stderr, level)
	log := slog.New(handler)
	s.Node.Log, s.Node.Build = log, build.Version()
	warnOfSettings(log, s)
	up := newUpgrade(s.Node.Root)
	inherited, err := up.inherit()
	if err != nil {
		log.Error("upgrade: the block devices pause until they are connected again", "err", err)
		closeInherited()
	}
	s.Node.Inherited, s.Node.Network.Listen = inherited, up.listen
	if err := openKernel(s); err != nil {
		return err
	}
	node, err := cluster.NewNode(s.Node)
	if err != nil {
		return err
	}
	// done at SIGTERM and SIGINT, but not when the node stops for an upgrade
	signalled, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	ctx, end := context.WithCancel(signalled)
	defer end()
	go reloadOnSignal(ctx, hup, node, level, s)
	go announce(ctx, node, up)
	go up.watch(ctx, usr2, node, end, log)
	risk, recorded := new(trend.RecentRPO), make(chan struct{})
	go func() {
		defer close(recorded)
		recordTrend(ctx, s, node, risk)
	}()
	go trimHeap(ctx, trimInterval)
	go maintain(ctx, s, node, log)
	web := startWeb(ctx, s, node, up, lostMessages, risk)
	err = node.Run(ctx)
	web.Close()                                // its shutdown has begun with the end of ctx, so users of devices do not wait for it
	if ctx.Err() != nil && !node.HandsOver() { // writes wait during a reload
		wait.AtMost(lastRecordLimit, recorded)
	}
	if err != nil || !node.HandsOver() {
		return err
	}
	if signalled.Err() != nil {
		log.Warn("stopped during an upgrade, which is cancelled; the block devices wait for the next marsd")
		return nil
	}
	return up.exec(node.Handed())
}

// maintain runs the controllers for pools and cleanup while the node serves. A node that has found another machine of
// its name must change nothing while it waits for its exit.
func maintain(ctx context.Context, s *settings.Settings, node *cluster.Node, log *slog.Logger) {
	if !awaitReady(ctx, node) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_ = wait.For(ctx, node.Stopping()) // either way the controllers end
		cancel()
	}()
	pools, err := conf.AppendPools(nil, s.Pools.String())
	if err != nil {
		log.Error("the node serves no pools", "err", err)
	}
	tree := node.Tree()
	eventLog := eventlog.At(nil, tree.Root(), tree.Node())
	log = eventlog.WithActions(log, tree.Node(), func(events ...eventlog.Event) {
		_ = eventLog.Submit(events...) // a failure leaves a gap in the log
	})
	maintenance := controller.Maintenance{Pools: pools, Cron: s.Cron, AliveWindow: s.Node.AliveWindow}
	controller.RunMaintenance(ctx, controller.Node{Tree: tree, Log: log}, maintenance)
}

func warnOfSettings(log *slog.Logger, s *settings.Settings) {
	for _, w := range s.Warnings() {
		log.Warn("a setting is ambiguous", "reading", w)
	}
	for _, w := range s.ExposedURLs() {
		log.Warn("a secret is not protected", "cause", w)
	}
}

// awaitReady waits until the node serves its resources. It returns false if ctx ends before.
func awaitReady(ctx context.Context, node *cluster.Node) bool {
	return wait.For(ctx, node.Ready()) == nil
}

// caught returns a channel that receives sig. From now on the signal does not kill marsd.
func caught(sig os.Signal) <-chan os.Signal {
	c := make(chan os.Signal, 1)
	signal.Notify(c, sig)
	return c
}

// announce tells systemd and a waiting "marsd reload" when marsd is ready, and systemd when it stops. Mounts begin to
// wait for their devices when marsd is ready, so the logs are read before.
func announce(ctx context.Context, node *cluster.Node, up *upgrade) {
	ready := func() {
		notify("READY=1")
		answerRequest(up.root, reloadDone)
	}
	select {
	case <-node.Waiting(): // marsadm join-cluster needs a marsd that has been started
		ready()
	case <-node.Ready():
	case <-ctx.Done():
	}
	if node.AwaitRecovery(ctx) == nil {
		up.closeUnused()
		ready()
	}
	<-ctx.Done()
	if !node.HandsOver() {
		notify("STOPPING=1")
	}
}

// reloadOnSignal reads the settings again at each SIGHUP. It applies those that can change in a running marsd, and logs
// the names of other changed ones.
func reloadOnSignal(ctx context.Context, hup <-chan os.Signal, node *cluster.Node, level *slog.LevelVar, now *settings.Settings) {
	for wait.For(ctx, hup) == nil {
		next, err := settings.Read(os.Args[1:])
		if err == nil {
			err = next.Validate()
		}
		if err != nil {
			now.Node.Log.Error("settings not reloaded: the old ones stay", "err", err)
			noteRefusedSettings(now.Node)
			continue
		}
		warnOfSettings(now.Node.Log, next)
		node.Reload(next.Node)
		level.Set(next.LogLevel)
		waiting := slices.DeleteFunc(next.Changed(now), func(name string) bool { return slices.Contains(settings.Reloadable, name) })
		if len(waiting) > 0 {
			now.Node.Log.Warn("some changed settings need systemctl reload marsd, or marsd reload", "settings", strings.Join(waiting, " "))
		}
	}
}

// noteRefusedSettings leaves an event, because the sender of a signal gets no answer. The error can quote a secret, so it
// stays in the journal.
func noteRefusedSettings(c cluster.Config) {
	const cause = "the new ones have an error, which marsd --check names"
	e := eventlog.Event{Kind: eventlog.Action, Host: c.Node, Result: eventlog.Failed, Cause: cause,
		Text: "keeping the old settings after SIGHUP, because " + cause}
	_ = eventlog.At(c.FS, c.Root, c.Node).Submit(e) // a failure leaves a gap in the log
}

// lastRecordLimit is how long the end of marsd waits for the last figures of marsadm report.
const lastRecordLimit = time.Second

// recorderRetry is the pause after a failure to open the history.
const recorderRetry = 10 * time.Second

// recordTrend records lag, rates, events and the data at risk, from when the node serves its resources until ctx ends.
// It fills recent if there is a status page.
func recordTrend(ctx context.Context, s *settings.Settings, node *cluster.Node, recent *trend.RecentRPO) {
	if !awaitReady(ctx, node) {
		return
	}
	failed := func(err error) { s.Node.Log.Warn("history of lag and rates is not recorded", "err", err) }
	src := trend.Source{FS: s.Node.FS, Root: s.Node.Root, Node: s.Node.Node, Since: node.Tree().Since,
		Context: func() *status.Context { return cluster.StatusContext(node.Tree(), s.Node.Node) }}
	if s.HTTP.Addr != "" {
		src.OnRisk = func(resource string, quiet, now time.Duration, risk status.DataAtRisk) {
			recent.Add(resource, quiet, now, trend.RPOSample(risk))
		}
	}
	r, err := trend.NewRecorder(src)
	if err != nil {
		failed(err)
	}
	for err != nil { // the root can be full at the start
		if wait.Sleep(ctx, recorderRetry) != nil {
			return
		}
		r, err = trend.NewRecorder(src)
	}
	r.Run(ctx, failed)
}
