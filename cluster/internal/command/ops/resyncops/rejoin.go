package resyncops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/replicaops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/poolrules"
	"mars/cluster/internal/command/rules/replicarules"
	"mars/cluster/internal/model/rejoin"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

const (
	maxRetryPause = time.Minute
	maxProblem    = 300 // characters
)

// retry delays the attempt after a failed rejoin, because each one closes the disk.
type retry struct {
	basis  string // another poolrules.ResyncBasis ends the pause
	failed time.Time
	pause  time.Duration
}

// due returns the fork that the replica has to leave, after an automatic failover or for a failback.
func (x *resyncer) due(c *status.Context) (rejoin.Fork, bool) {
	fork, due := rejoin.Due(c.Tree, x.res, x.node)
	if ordered, ok := rejoin.Ordered(c.Tree, x.res, x.node, c.Age); ok {
		ordered.Term = fork.Term
		return ordered, true
	}
	return fork, due
}

// rejoinStep returns the rejoin if it can begin, and otherwise publishes its obstacle.
func (x *resyncer) rejoinStep(c *status.Context) step {
	if schema.Resyncing.Of(x.res, x.node).Get(c.Tree) {
		return nil
	}
	fork, due := x.due(c)
	x.forked = cmp.Or(x.forked, time.Now())
	if !due {
		x.forked, x.retry = time.Time{}, retry{}
		if state := schema.Rejoin.Of(x.res, x.node).Get(c.Tree); state.Problem != "" {
			state.Problem = ""
			x.publish(state)
		}
		return nil
	}
	if err := x.checkRejoin(c); err != nil {
		if time.Since(x.forked) >= scanInterval { // a starting marsd first opens its disk, and recovers its log
			x.publishProblem(fork, err)
		}
		return nil
	}
	pauses := time.Since(x.retry.failed) < x.retry.pause && x.retry.basis == poolrules.ResyncBasis(c)
	if pauses || c.Silent(fork.Holder) {
		return nil
	}
	return func(ctx context.Context) error {
		err := x.rejoin(ctx)
		if err != nil && ctx.Err() == nil {
			x.retry = retry{poolrules.ResyncBasis(c), time.Now(), min(maxRetryPause, max(time.Second, 2*x.retry.pause))}
			x.publishProblem(fork, err)
			err = errors.Join(err, x.resume(ctx))
		}
		return err
	}
}

// checkRejoin returns why a rejoin that is due cannot begin.
func (x *resyncer) checkRejoin(c *status.Context) error {
	err := replicarules.CheckUnattended(c, c.Tree)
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
	if _, due := x.due(s.Status()); !due || replicarules.HeldBack(s.Tree, x.res, x.node) {
		return nil // while it has waited for its turn
	}
	x.Log.Warn("rejoining after a failover", logkey.Resource, string(x.res))
	_, err = x.begin(ctx, s, replicaops.Unattended{NeedsKept: x.needsKept(s, false),
		SaveLost: func(ctx context.Context) error { return x.saveLost(ctx, s) }})
	return err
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
	logs, err := logfile.List(x.FS, x.path(""))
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
		file, err := x.Save(ctx, x.res, log, part.From)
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

func (x *resyncer) publishProblem(fork rejoin.Fork, problem error) {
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

// expireRejoin takes the deleted files out of the link rejoin, and deletes the answer to a withdrawn request.
func (x *resyncer) expireRejoin() {
	if link := schema.RejoinRefused.Of(x.res, x.node); link.Exists(x.Tree) && !schema.RejoinOrder.Of(x.res, x.node).Exists(x.Tree) {
		x.logWrite(link.Path, x.Tree.Delete(link.Path))
	}
	state, exists := schema.Rejoin.Of(x.res, x.node).Lookup(x.Tree)
	left := lists.Filter(state.Files, func(file string) bool {
		_, err := x.FS.Lstat(x.path(file))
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
