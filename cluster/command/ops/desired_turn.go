package ops

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file serialises apply across nodes without a common clock or a majority. Each command sets its link, and then
// fetches the latest links of all nodes. Of two commands, at least one sees the link of the other. It waits until that
// link is gone, and withdraws its own meanwhile if the other node has the lower name.

// turn is the right to change the cluster. The zero value stands for a command that needs none.
type turn struct {
	release func() // it can be called again
	begun   atomic.Int64
	lapse   *time.Timer
}

// turnLimit is how long a turn lasts after its last resource has begun. By then the command has placed its disks, and
// only waits for copies, which can take days.
const turnLimit = 2 * time.Minute

// noteBegin counts one of a total of resources.
func (t *turn) noteBegin(total int) {
	isLast := t.begun.Add(1) == int64(total)
	if isLast && t.release != nil {
		t.lapse = time.AfterFunc(turnLimit, t.release)
	}
}

// end must not run beside noteBegin.
func (t *turn) end() {
	if t.lapse != nil {
		t.lapse.Stop()
	}
	if t.release != nil {
		t.release()
	}
}

// takeTurn waits until no other apply changes the cluster, as far as its node answers. The tree has their results then.
func (w worker) takeTurn(ctx context.Context) (*turn, error) {
	if w.DryRun || trust.IsBackup(w.Tree, w.Node) {
		return new(turn), nil
	}
	ctx, cancel := w.Within(ctx, w.Timeout)
	defer cancel()
	if err := w.MakeDir(schema.DefaultsDir.Path); err != nil {
		return nil, err
	}
	unlock, err := w.LockDir(ctx, schema.DefaultsDir.Path)
	if err != nil {
		return nil, err
	}
	claim, err := w.claimTurn(ctx)
	if err != nil {
		unlock()
		return nil, err
	}
	return &turn{release: sync.OnceFunc(func() {
		claim.Withdraw()
		unlock()
	})}, nil
}

func (w worker) claimTurn(ctx context.Context) (*control.Request, error) {
	precedes := func(host string) bool { return host < w.Node }
	for {
		if err := w.awaitRivals(ctx, func(rivals []string) bool { return !slices.ContainsFunc(rivals, precedes) }); err != nil {
			return nil, err
		}
		claim, err := w.Lease(schema.Turn.Of(w.Node).To(w.Command))
		if err != nil {
			return nil, err
		}
		won, err := w.contend(ctx, precedes)
		if won {
			return claim, nil
		}
		claim.Withdraw()
		if err != nil {
			return nil, err
		}
	}
}

// contend waits until this node is the only one with a link, or until one that precedes it has a link, too.
func (w worker) contend(ctx context.Context, precedes func(host string) bool) (won bool, err error) {
	decided := func(rivals []string) bool { return len(rivals) == 0 || slices.ContainsFunc(rivals, precedes) }
	for {
		if _, err := w.Ask(ctx, w.answering(), "", control.ExchangeChanges); err != nil {
			return false, err
		}
		if rivals := w.rivals(); decided(rivals) {
			return len(rivals) == 0, nil
		}
		if err := w.awaitRivals(ctx, decided); err != nil {
			return false, err
		}
	}
}

// awaitRivals waits until the rivals meet a condition. It deletes the link of a command that has stopped renewing it.
func (w worker) awaitRivals(ctx context.Context, met func(rivals []string) bool) error {
	leases := map[string]job.Lease{}
	expiring := w.Watching(func() error {
		for _, host := range w.rivals() {
			link := schema.Turn.Of(host)
			lease := leases[host]
			lease.Observe(link.Read(w.Tree).Stamp, w.Env.Clock())
			leases[host] = lease
			if lease.Expired(w.Env.Clock(), symlinktree.HoldLease) {
				return w.Tree.Delete(link.Path)
			}
		}
		return nil
	})
	dirs := []string{schema.DefaultsDir.Path}
	return expiring.Await(ctx, w.Command+" on "+w.Node, "no other apply runs", dirs, func(*symlinktree.Snapshot) (bool, string) {
		rivals := w.rivals()
		return met(rivals), "apply runs on " + rules.Words(rivals)
	})
}

// abandonedAfter is the age at which a link counts no more. A command with a short timeout cannot wait until the lease
// of a killed one expires.
const abandonedAfter = time.Minute

// rivals returns the other nodes on which a command has the turn, or asks for it.
func (w worker) rivals() []string {
	return lists.Filter(w.answering(), func(host string) bool {
		claim := schema.Turn.Of(host).Read(w.Tree)
		return claim.State == schema.Present && w.Age(claim.Stamp) < abandonedAfter
	})
}

// answering returns the peers that have answered at the start of the command.
func (w worker) answering() []string {
	return lists.Filter(rules.PeersOf(w.Tree, "", w.Node), func(host string) bool { return !slices.Contains(w.silent, host) })
}
