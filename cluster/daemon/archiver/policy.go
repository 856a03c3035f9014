package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/wait"
)

// policyState tracks the changes that no command waits for. They come from the backup policy, or from the file of a
// named target.
type policyState struct {
	problem atomic.Pointer[string] // of the last attempt

	// These belong to the worker of the resource.
	order schema.ArchiveWish

	// orders guards these.
	revision string // of the target at the last attempt
	tried    time.Time
	retry    wait.Backoff
}

// The longest pauses between two attempts, in multiples of Config.Poll. An attempt interrupts the uploads of a running
// archive, so frequent changes of the policy must not cause frequent attempts.
const (
	maxBeginPolls  = 30
	maxChangePolls = 600
)

// Setting returns the target and the durations of the continuous archive; zero if there is none.
func (a *Archiver) Setting() schema.ArchiveState {
	t, _ := a.file.continuous()
	return t.state()
}

// IsFromPolicy reports whether the last change of the continuous archive came from the policy, not from a command.
func (a *Archiver) IsFromPolicy() bool {
	t, _ := a.file.continuous()
	return t.Wished
}

// IsBusy reports whether the targets are being changed.
func (a *Archiver) IsBusy() bool { return len(a.orders) > 0 }

func (s settings) state() schema.ArchiveState {
	return schema.ArchiveState{Target: s.Target, Name: s.Name, Keep: policy.Seconds(s.Policy.Keep), Daily: s.Policy.Daily,
		Lock: policy.Seconds(s.Policy.Lock), Interval: policy.Seconds(s.Interval)}
}

// Want lets the next Round begin or lengthen the archive; with zero it does not. It returns why the last attempt has
// failed. Only the worker of the resource calls it.
func (a *Archiver) Want(w schema.ArchiveWish) (problem string) {
	a.policyState.order = w
	if t, _ := a.file.continuous(); !a.wantsChange(t) {
		a.policyState.problem.Store(nil)
	} else if text := a.policyState.problem.Load(); text != nil {
		return *text
	}
	return ""
}

func (a *Archiver) named() archive.Targets {
	return archive.Targets{FS: a.r.FS, Dir: a.cfg.SecretDir, Node: a.r.Node}
}

func (a *Archiver) revisionOf(name string) string {
	return schema.Target.Of(a.r.Node, name).Get(a.r.Tree).Revision
}

func (a *Archiver) wantsChange(t target) bool {
	if a.policyState.order.Keep > 0 {
		return true
	}
	if t.Name == "" {
		return false
	}
	revision := a.revisionOf(t.Name)
	return revision != "" && revision != t.Revision && a.r.Member()
}

// dueChange returns the next attempt; nil during a pause. orders is held.
func (a *Archiver) dueChange(t target) func() error {
	x := &a.policyState
	order := a.policyState.order
	limit := maxChangePolls * a.cfg.Poll
	if t.Policy.Keep == 0 {
		limit = maxBeginPolls * a.cfg.Poll
	}
	name := cmp.Or(t.Name, order.Target)
	revision := cmp.Or(a.revisionOf(name), x.revision)
	if revision != x.revision || time.Since(x.tried) > 2*limit {
		x.revision = revision
		x.retry.Reset()
	}
	if time.Since(x.tried) < x.retry.Last {
		return nil
	}
	return func() error {
		err := a.applyPolicy(order)
		if err != nil {
			x.problem.Store(new(shortened(err.Error())))
		}
		x.tried = time.Now()
		x.retry.Min, x.retry.Max = a.cfg.Poll, limit
		time.AfterFunc(x.retry.Next(), a.r.Wake)
		return err
	}
}

// applyPolicy applies the backup policy and the file of the target. Only a new archive takes its target from the
// policy. orders is held.
func (a *Archiver) applyPolicy(w schema.ArchiveWish) error {
	t, set := a.file.continuous()
	s := settings{Target: t.Target, Name: t.Name, Policy: t.Policy, Interval: t.Interval, Wished: t.Wished}
	if !set {
		s.Name = w.Target
	}
	if w.Keep > 0 {
		w = policy.LongerArchive(policy.ArchiveOf(a.r.Tree, t.state(), w.Target), w) // a command may have changed t since the choice
		s.Policy = schema.ArchiveRetention{Keep: policy.Span(w.Keep), Daily: w.Daily, Lock: policy.Span(w.Lock)}
		s.Interval, s.Wished = policy.Span(w.Interval), true
	}
	access, err := a.accessOf(t)
	if s.Name != "" {
		access, err = a.resolve(&s)
	}
	if err != nil {
		return err
	}
	if s.Policy.Lock > 0 && !store.IsS3(s.Target) {
		return errors.New("a lock needs a bucket")
	}
	unmet := a.limitLock(&s, cmp.Or(s.Name, w.Target), t.Policy.Lock)
	if unmet != nil && s.state() == t.state() && s.Revision == t.Revision {
		return unmet
	}
	// The file of the target decides about the encryption of its running archive, and set-target guards changes of it.
	if err := a.set(a.ctx, s, access, job.ArchiveOrder{Plain: set}); err != nil {
		return err
	}
	return unmet
}

// limitLock reduces the lock that a policy asks for to the present one, or to what the file of the target allows, and
// then returns an error. The limit is local, because any node can write a policy, and a bucket never shortens a lock.
func (a *Archiver) limitLock(s *settings, name string, present time.Duration) error {
	wanted, limit := s.Policy.Lock, present
	if n, _ := a.named().Read(name); n.Address == s.Target { // a file that cannot be read allows nothing
		limit = max(limit, n.MaxLock)
	}
	if wanted <= limit {
		return nil
	}
	s.Policy.Lock = limit
	return fmt.Errorf("it lacks the requested lock: to allow that, repeat set-target %s on %s with --max-lock %s", name, a.r.Node, input.FormatSpan(wanted))
}

// resolve completes settings from the file of their named target.
func (a *Archiver) resolve(s *settings) (archive.Access, error) {
	n, err := a.named().Read(s.Name)
	s.Target = n.Address
	s.Revision = n.Revision
	s.Identities = slices.Clone(n.Identities)
	return n.Access, err
}

// maxFirstImages is how many first images of named targets a node stores at a time. So each one completes soon, and the
// running archives get their Turns.
const maxFirstImages = 4

// NewFirstImages returns Config.FirstImages.
func NewFirstImages() Turns { return make(Turns, maxFirstImages) }

func (f *follower) needsFirstTurn() bool { return f.Name != "" && f.Step.ID == "" }

// queueFirstImage waits until the follower may work on its first image.
func (f *follower) queueFirstImage(ctx context.Context) (err error) {
	if f.needsFirstTurn() && !f.hasFirstTurn {
		err = f.cfg.FirstImages.take(ctx)
		f.hasFirstTurn = err == nil
	}
	return err
}

func (f *follower) releaseFirstImage() {
	if f.hasFirstTurn {
		f.cfg.FirstImages.release()
	}
	f.hasFirstTurn = false
}
