package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
)

const (
	minRetryPause = time.Second
	maxRetryPause = time.Minute
	maxProblem    = 300 // characters
)

// retry delays the attempt after a failed rejoin, because each one closes the disk.
type retry struct {
	basis   string // another rules.ResyncBasis ends the pause
	failed  time.Time
	backoff wait.Backoff
}

// due returns the fork that the replica has to leave, after an automatic failover or for a failback.
func (x *resyncer) due(c *status.Context) (loss.Fork, bool) {
	fork, due := loss.RejoinDue(c.Tree, x.res, x.node)
	if ordered, ok := loss.RejoinOrdered(c.Tree, x.res, x.node, c.Age); ok {
		ordered.Term = fork.Term
		return ordered, true
	}
	return fork, due
}

// tryRejoin rejoins. After a failure it publishes the cause.
func (x *resyncer) tryRejoin(ctx context.Context, c *status.Context, fork loss.Fork) error {
	err := x.rejoin(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	x.retry.basis = rules.ResyncBasis(c)
	x.retry.failed = time.Now()
	x.retry.backoff.Next()
	x.publishProblem(fork, err)
	return err
}

// checkRejoin returns why a rejoin that is due cannot begin.
func (x *resyncer) checkRejoin(c *status.Context) error {
	err := rules.CheckUnattended(c, c.Tree)
	if err == nil && !schema.LogRecovered.Of(x.res, x.node).Get(c.Tree) {
		return errors.New("it has not recovered its own log")
	}
	return err
}

func (x *resyncer) rejoin(ctx context.Context) error {
	s, err := x.session(x.res).Reopen()
	if err != nil {
		return err
	}
	if _, due := x.due(s.Status()); !due || rules.HeldBack(s.Tree, x.res, x.node) {
		return nil // while it has waited for its turn
	}
	x.Log.Warn("rejoining after a failover", logkey.Because, "this replica has writes that the new primary lacks",
		logkey.Resource, string(x.res))
	return x.begin(ctx, s, ops.Unattended{NeedsKept: x.needsKept(s, false),
		SaveLost: func(ctx context.Context) error { return x.saveLost(ctx, s) }})
}

// saveLost saves the lost writes of the closed replica, and publishes where they are.
func (x *resyncer) saveLost(ctx context.Context, s *control.Session) error {
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, x.res)...); err != nil { // a failback can have withdrawn its request
		return err
	}
	t := s.Tree.Snapshot()
	fork, due := x.due(s.Status())
	if !due || fork.Exceeds() {
		return errors.New("the primary role or the history has changed meanwhile")
	}
	logs, err := logfile.List(x.Env.FS, x.path(""))
	if err != nil {
		return err
	}
	state := schema.RejoinState{Term: fork.Term}
	var first time.Time
	for _, part := range fork.Divergent {
		var log logfile.Info
		if i := slices.IndexFunc(logs, func(l logfile.Info) bool { return l.Name == part.Log }); i >= 0 {
			log = logs[i]
		}
		if part.From < part.To && log.Size < part.To && status.Unsynced(t, x.res, x.node) == nil {
			return fmt.Errorf("only its disk has the lost writes: %s is missing or too short", part.Log)
		}
		if log.Size <= part.From {
			continue
		}
		file, err := x.host.SaveLog(ctx, x.res, log, part.From)
		if err != nil {
			return fmt.Errorf("save the lost writes of %s: %w", part.Log, err)
		}
		state.Files, state.Bytes = append(state.Files, file), state.Bytes+log.Size-part.From
		for _, offset := range []int64{part.From, log.Size} {
			if at, ok := s.Logs().Written(string(x.res), logfile.Position{Log: part.Log, Offset: offset}); ok {
				first = cmp.Or(first, at)
				state.Span = max(state.Span, at.Sub(first))
			}
		}
	}
	return x.Tree.SetDurable(schema.Rejoin.Of(x.res, x.node).To(state))
}

func (x *resyncer) publishProblem(fork loss.Fork, problem error) {
	if fork.Order.ID != 0 {
		link := schema.RejoinRefused.Of(x.res, x.node)
		x.logWrite(link.Path, x.Tree.Set(link.To(schema.RefusedRejoin{ID: fork.Order.ID, Problem: fmt.Sprintf("%.*s", maxProblem, problem)})))
		return
	}
	state := schema.Rejoin.Of(x.res, x.node).Get(x.Tree)
	if state.Term != fork.Term || len(state.Files) == 0 {
		state = schema.RejoinState{Term: fork.Term, Bytes: fork.Bytes(), Files: state.Files} // low space must not delete those of an earlier failover
	}
	state.Problem = fmt.Sprintf("%.*s", maxProblem, problem)
	x.publish(state)
}

// clearProblem withdraws the obstacle of a rejoin that is no longer due.
func (x *resyncer) clearProblem() {
	state := schema.Rejoin.Of(x.res, x.node).Get(x.Tree)
	if state.Problem != "" {
		state.Problem = ""
		x.publish(state)
	}
}

// expireRejoin takes the deleted files out of the link rejoin, and deletes the answer to a withdrawn request.
func (x *resyncer) expireRejoin() {
	if link := schema.RejoinRefused.Of(x.res, x.node); link.Exists(x.Tree) && !schema.RejoinOrder.Of(x.res, x.node).Exists(x.Tree) {
		x.logWrite(link.Path, x.Tree.Delete(link.Path))
	}
	state, exists := schema.Rejoin.Of(x.res, x.node).Lookup(x.Tree)
	left := lists.Filter(state.Files, func(file string) bool {
		_, err := x.Env.FS.Lstat(x.path(file))
		return !errors.Is(err, fs.ErrNotExist)
	})
	if exists && (len(left) == 0 || len(left) < len(state.Files)) {
		state.Files = left
		x.publish(state)
	}
}

// publish writes the link rejoin, or deletes it if it has neither a file nor a problem.
func (x *resyncer) publish(state schema.RejoinState) {
	link := schema.Rejoin.Of(x.res, x.node)
	var err error
	if (state.Problem != "" || len(state.Files) > 0) && schema.Disk.Of(x.res, x.node).Exists(x.Tree) {
		err = x.Tree.Set(link.To(state))
	} else if link.Exists(x.Tree) {
		err = x.Tree.Delete(link.Path)
	}
	x.logWrite(link.Path, err)
}

func (x *resyncer) logWrite(path string, err error) {
	if err != nil {
		x.Log.Error("cannot write link", logkey.Path, path, logkey.Err, err)
	}
}

func (x *resyncer) path(file string) string { return filepath.Join(x.Tree.Root(), x.res.Dir(), file) }
