package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Contact returns when marsd of a host was last heard here.
func (s *Session) Contact(t symlinktree.Reader, host string) status.Contact {
	c := status.Context{Tree: t, Node: s.Node, Now: s.Tree.Clock().Now(), Real: s.Env.Now(), LinkAge: s.ages().OfLink,
		Daemon: daemonOf(s.Tree.Root())}
	return c.Contact(host)
}

// maxSilence is how long the local marsd may be unresponsive before a wait fails. It is longer than status.FreshAge,
// because marsd can be slow during a wait.
const maxSilence = 15 * time.Second

// DaemonRuns reports whether marsd runs on this node.
func (s *Session) DaemonRuns() bool {
	return s.Contact(s.Tree.Snapshot(), s.Node).Within(status.FreshAge)
}

// DaemonExists reports whether marsd runs on this node, or is stalled and can continue at any time.
func (s *Session) DaemonExists() bool { return s.DaemonRuns() || s.daemonLocks() }

// HostRuns reports whether marsd runs on the host of the session, as far as is known here.
func (s *Session) HostRuns() bool {
	if s.Host == s.Node {
		return s.DaemonRuns()
	}
	return s.Contact(s.Tree.Snapshot(), s.Host).Within(s.Window)
}

// NeedHost refuses to change what another host knows about its own disk while marsd does not run there: it would
// publish its old links at its start.
func (s *Session) NeedHost() error {
	if s.Host == s.Node || s.DryRun || s.HostRuns() {
		return nil
	}
	return refusal.New(fmt.Sprintf("start marsd on %s first, or run the command there", s.Host),
		"marsd on %s does not run or cannot be reached, and would ignore this request when it is back", s.Host)
}

// notRunning returns the error for a marsd that does not run, or does not answer.
func (s *Session) notRunning() error {
	if err := rules.CheckWritable(s.Status(), s.Node); err != nil {
		return err
	}
	seen := "it was never seen"
	if k := s.Contact(s.Tree.Snapshot(), s.Node); k.Heard {
		seen = fmt.Sprintf("last sign of life %s ago", k.Silence.Round(time.Second))
	}
	if why := schema.HostMessage.Of(s.Node, "err-secret").Get(s.Tree).Text; why != "" {
		return refusal.New("fix that, then: systemctl start marsd", "marsd does not start on %s: %s", s.Node, why)
	}
	if s.daemonLocks() {
		return refusal.New("marsd may still be reading its tree: try again, or see its log",
			"marsd runs on %s, but does not answer (%s)", s.Node, seen)
	}
	return refusal.New(fmt.Sprintf("start it: marsd --root %s --node %s", input.ShellWord(s.Tree.Root()), s.Node),
		"marsd is not running on %s (%s)", s.Node, seen)
}

// NeedDaemon returns an error if marsd does not run on this node. It waits for a marsd that is starting. In a dry run
// no marsd is needed.
func (s *Session) NeedDaemon(ctx context.Context) error {
	if s.DryRun {
		return nil
	}
	for !s.DaemonRuns() {
		if _, err := s.Tree.Rescan(schema.HostStatusDir.Of(s.Node).Path); err != nil {
			return err
		}
		if s.DaemonRuns() {
			break
		}
		waited := s.Env.Clock().Sub(s.begin)
		busy := s.Contact(s.Tree.Snapshot(), s.Node).Within(min(waited, maxSilence)) // it was heard during this command
		notStarted := waited > min(StartGrace, s.Timeout) && !s.daemonLocks()
		silent := waited > min(openGrace, s.Timeout) && !busy
		if notStarted || silent {
			return s.notRunning()
		}
		if err := wait.Sleep(ctx, 20*time.Millisecond); errors.Is(err, ErrDeadline) {
			return s.notRunning()
		} else if err != nil {
			return fmt.Errorf("interrupted while waiting for marsd: %w", err)
		}
	}
	return nil
}

// Time limits for a starting marsd, from the start of the command.
const (
	StartGrace = time.Second      // until it locks its tree
	openGrace  = 10 * time.Second // until its first heartbeat
)

// FindDaemon reports whether marsd runs on this node. It returns an error if marsd holds the lock of the tree, but does
// not answer, and if the wait was interrupted: then marsd may be using the disk.
func (s *Session) FindDaemon(ctx context.Context) (runs bool, err error) {
	err = s.NeedDaemon(ctx)
	if _, ok := errors.AsType[*refusal.Error](err); ok && !s.daemonLocks() {
		return false, nil
	}
	return err == nil, err
}

// AwaitDaemonIfLocked waits for a marsd that holds the lock of the tree, and returns an error if it does not answer.
// Commands that also work without marsd call it first, so that they do not take a starting or stalled marsd for a
// stopped one.
func (s *Session) AwaitDaemonIfLocked(ctx context.Context) error {
	if s.DaemonRuns() || !s.daemonLocks() {
		return nil
	}
	_, err := s.FindDaemon(ctx)
	return err
}

// FindHost reports whether marsd runs on the host of the session, as far as is known here. For this node it fails like
// FindDaemon.
func (s *Session) FindHost(ctx context.Context) (runs bool, err error) {
	if s.Host == s.Node {
		return s.FindDaemon(ctx)
	}
	return s.DryRun || s.HostRuns(), nil
}

// daemonLocks reports whether a marsd holds the lock of the tree.
func (s *Session) daemonLocks() bool {
	d := daemonOf(s.Tree.Root())
	return d != nil && d.Locked
}
