package verifier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/history"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/model/trust"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// A repair reads the right content from the members, and waits for those that lag or do not answer.

// read reads from this node or from another member. spare are the members that can replace it.
func (r *repairer) read(ctx context.Context, m string, spare []string, p []byte, off int64, since logfile.Position) error {
	if m == r.r.Node {
		return r.readOwn(ctx, spare, p, off)
	}
	if err := r.failure(m); err != nil {
		return err
	}
	err := r.readMember(ctx, m, spare, p, off, since)
	if err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.failed[m] = err
	}
	return err
}

// readOwn reads from this node. Without a spare member it waits for a hanging disk as long as for a member that lags.
func (r *repairer) readOwn(ctx context.Context, spare []string, p []byte, off int64) error {
	read := func() error { return device.ReadOwn(r.eng, p, off) }
	if len(spare) > 0 {
		return read()
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	return snapshots.AwaitDisk(ctx, r.r, r.eng, read)
}

// failure returns why a member is not asked again; nil if it is.
func (r *repairer) failure(m string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed[m]
}

// readMember reads from a member that has replayed the log up to since. It tries for Timeout, because the member can lag
// and the network can fail. It tries for Grace if the member has another obstacle, or if a spare one has none.
func (r *repairer) readMember(ctx context.Context, m string, spare []string, p []byte, off int64, since logfile.Position) error {
	usable := func(m string) bool {
		return m == r.r.Node || (r.failure(m) == nil && r.checkSource(m, r.barrier) == nil)
	}
	var blocked stopwatch
	for begin, first := time.Now(), true; ; first = false {
		err := r.checkSource(m, r.barrier)
		outage := !r.cfg.Alive()[m] && schema.Alive.Of(m).Get(r.r.Tree)
		stop := blocked.while(err != nil && (!outage || slices.ContainsFunc(spare, usable))) >= r.cfg.Grace
		if err == nil {
			err = r.readReplica(ctx, m, p, off, since)
		}
		if err == nil {
			return nil
		}
		if first && ctx.Err() == nil {
			r.countWaiting(m, 1)
			defer r.countWaiting(m, -1)
		}
		if stop || time.Since(begin) >= r.cfg.Timeout || wait.Sleep(ctx, r.cfg.RetryMin) != nil {
			return fmt.Errorf("read from %s: %w", m, err)
		}
	}
}

// countWaiting changes the number of reads that wait for a member.
func (r *repairer) countWaiting(m string, change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting[m] += change
	if r.waiting[m] == 0 {
		delete(r.waiting, m)
	}
	r.publishWaiting(strings.Join(slices.Sorted(maps.Keys(r.waiting)), ", "))
}

// publishWaiting publishes the members for which a repair waits.
func (e *env) publishWaiting(members string) {
	link := schema.RepairWaits.Of(e.r.Res, e.r.Node)
	if members != "" {
		e.r.Put(link.To(members))
	} else if link.Exists(e.r.Tree) {
		_ = e.r.Tree.Delete(link.Path) // it counts only during a repair, and the next one deletes it first
	}
}

// checkSource returns an error unless a member still has the copy that was compared, and follows this node.
func (e *env) checkSource(m string, barrier schema.VerifyToken) error {
	view := e.survey(e.r.Links())
	if reason := view.obstacle(m); reason != "" {
		return fmt.Errorf("it is not available: %s", reason)
	}
	if !trust.MaySupply(view.links, e.r.Res, m) {
		return errors.New("it is a backup node, and no member has it among its preferred sources")
	}
	if view.scan(m, barrier).State != schema.ScanDone {
		return errors.New("its copy was replaced after the comparison")
	}
	if history.Read(view.links, e.r.Res).Relate(m, e.r.Node).Kind == history.Unknown {
		return errors.New("its history is not known")
	}
	return nil
}

// readReplica makes one request. It refuses content that another primary has written.
func (e *env) readReplica(ctx context.Context, m string, p []byte, off int64, since logfile.Position) error {
	peer := e.cfg.Peer(m)
	if peer == nil {
		return errNoPeer
	}
	end, err := peer.ReadReplica(ctx, string(e.r.Res), off, p, transport.Position{Log: since.Log.String(), Offset: since.Offset})
	if err != nil {
		return err
	}
	if log, err := logfile.ParseName(end.Log); err != nil || (log != since.Log && log.Host != e.r.Node) {
		return fmt.Errorf("it replays %s, which is not a log of this primary", end.Log)
	}
	return nil
}
