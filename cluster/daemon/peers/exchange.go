package peers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

func (p *peer) antiEntropy(ctx context.Context, cancel context.CancelCauseFunc) {
	// The sessions of nodes that start together must not all compare at the same time.
	tick := time.NewTicker(replica.Scatter(p.set.cfg.AntiEntropy * 2 / 3))
	defer tick.Stop()
	for {
		var retry <-chan time.Time
		ahead := p.refused()
		if ahead > 0 {
			retry = time.After(p.set.cfg.RetryMax)
		}
		var err error
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(p.set.cfg.AntiEntropy)
			_, _, err = p.exchange(ctx, false)
		case <-retry:
			if ahead <= p.set.tree.Clock().Limit() { // else the clock still refuses the links
				_, _, err = p.exchange(ctx, false)
			}
		case <-p.compare:
			err = p.fetchUnstored(ctx)
		case <-p.recheck:
			err = p.recheckRefused(ctx)
		}
		if err != nil {
			cancel(fmt.Errorf("compare trees with %s: %w", p.name, err))
			return
		}
	}
}

// exchange compares digests and fetches the directories that differ. It returns the end of the peer's change feed from
// before that, so that a stream from there misses nothing. gap: changes may have been missed since the last exchange.
func (p *peer) exchange(ctx context.Context, gap bool) (epoch, seq uint64, err error) {
	s := p.set
	p.mu.Lock()
	refusals := p.refusals
	p.mu.Unlock()
	in := intake{peer: p, digests: s.tree.Clock().Now(), joining: schema.UUID.Is(s.tree, symlinktree.AnyUUID)}
	root, dirs, epoch, seq, err := p.client.TreeDigests(ctx)
	if err != nil {
		return 0, 0, err
	}
	wanted, again := s.merger.DirsToRecheck(p.name, gap)
	before := s.tree.Snapshot()
	fetch := p.differences.dirsToFetch(s, gap, root, dirs)
	wanted = append(wanted, fetch...)
	if len(wanted) > 0 {
		if err := in.fetch(ctx, wanted); err != nil {
			s.merger.Recheck(p.name, again...)
			p.differences.forget()
			return 0, 0, err
		}
	}
	if !in.failed && !in.joining {
		if err := s.merger.DropUnproven(p.name, before, wanted); err != nil {
			s.log.Error("cannot remove a link", logkey.Peer, p.name, logkey.Err, err)
		}
	}
	p.noteRefused(in.result.Ahead, refusals)
	p.differences.note(s, wanted, dirs, &in)
	p.reportRefused()
	return epoch, seq, nil
}

// batchSize is the number of entries of an exchange that are collected before they are merged. It limits the memory.
const batchSize = 16 << 10

// intake merges the directories of one exchange.
type intake struct {
	peer    *peer
	digests symlinktree.Stamp // when the digests were requested
	joining bool              // see MergeBatch

	entries, heartbeats []transport.TreeEntry
	result              MergeResult
	failed              bool // entries were left out because of an error that can pass
}

// fetch fetches and merges directories. Those come first whose links decide about others.
func (in *intake) fetch(ctx context.Context, dirs []string) error {
	rank := func(dir string) int {
		if dir == schema.OrdersDir.Path || schema.ResourceDefaultsDir.Row.Matches(dir) {
			return 0
		}
		return 1
	}
	dirs = slices.Compact(slices.Sorted(slices.Values(dirs)))
	slices.SortStableFunc(dirs, func(a, b string) int { return rank(a) - rank(b) })
	err := in.peer.client.WalkDirs(ctx, dirs, func(list []transport.TreeEntry) error {
		for _, e := range withoutLaterHeartbeats(list, in.digests) {
			if symlinktree.IsBeacon(e.Path) && len(in.heartbeats) < batchSize {
				in.heartbeats = append(in.heartbeats, e) // they promise that all other links have arrived
			} else {
				in.entries = append(in.entries, e)
			}
		}
		if len(in.entries) < batchSize {
			return nil
		}
		return in.merge(ctx)
	})
	if err != nil {
		return err
	}
	in.entries = append(in.entries, in.heartbeats...)
	return in.merge(ctx)
}

// merge merges the collected entries. It fails only if ctx has interrupted that.
func (in *intake) merge(ctx context.Context) error {
	s := in.peer.set
	got, err := s.merge(ctx, MergeBatch{From: sender{s, in.peer.name}, Entries: in.entries, Joining: in.joining})
	if err != nil && ctx.Err() != nil {
		return err
	}
	in.entries = in.entries[:0]
	if err != nil && !errors.Is(err, errMergeLimit) {
		in.failed = true
	}
	in.result.Ahead = max(in.result.Ahead, got.Ahead)
	if len(in.result.Refused) < batchSize {
		in.result.Refused = append(in.result.Refused, got.Refused...)
	}
	return nil
}

// withoutLaterHeartbeats removes heartbeats that are newer than the digests by which the directories were chosen. A heartbeat
// promises that everything before it is here, but a directory that was created after the digests is missing. The change
// feed brings both, in order.
//
// The link that marsd writes at its start stays. It can look newer only because the clock of the peer is ahead. The feed
// then lacks it, and the peer would count as stopped.
func withoutLaterHeartbeats(entries []transport.TreeEntry, digests symlinktree.Stamp) []transport.TreeEntry {
	return slices.DeleteFunc(entries, func(e transport.TreeEntry) bool {
		started := schema.Alive.Row.Matches(e.Path) && schema.Alive.Of("").Parse(e.Value).V
		return symlinktree.Stamp(e.Stamp) > digests && symlinktree.IsBeacon(e.Path) && !started
	})
}

// differing returns the directories whose digests are not equal.
func differing(mine, theirs map[string][16]byte) (list []string) {
	for dir, sum := range theirs {
		if mine[dir] != sum {
			list = append(list, dir)
		}
	}
	for dir := range mine {
		if _, ok := theirs[dir]; !ok {
			list = append(list, dir) // it may hold tombstones for what we have
		}
	}
	return list
}

// merge merges links of a peer into the tree. It logs what is left out.
func (s *Set) merge(ctx context.Context, b MergeBatch) (MergeResult, error) {
	from := b.From.Name()
	got, err := s.merger.Merge(ctx, b)
	if i := slices.IndexFunc(got.Refused, func(e symlinktree.Entry) bool { return !schema.Time.Row.Matches(e.Path) }); i >= 0 {
		s.quiet.Warn("authority "+from, "ignoring links that the peer may not write, or that lack a valid signature",
			logkey.Peer, from, "count", len(got.Refused), logkey.Path, got.Refused[i].Path)
	}
	if err == nil || ctx.Err() != nil {
		return got, err
	}
	b.From.NoteUnstored(err)
	if errors.Is(err, errMergeLimit) {
		s.quiet.Warn("limit "+from, "links of peer refused", logkey.Peer, from, logkey.Err, err)
	} else if s.TreeFault().Text == "" { // else the cause is in the log already
		s.log.Error("links of peer refused", logkey.Peer, from, logkey.Err, err)
	}
	return got, err
}

// sender is a MergeSender. It looks the peer up for each question, because merged links can change its address.
type sender struct {
	set  *Set
	name string
}

func (f sender) Name() string { return f.name }

func (f sender) InFirstExchange() bool {
	p := f.set.get(f.name)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.exchanged
}

func (f sender) ConnectedAt(at symlinktree.Stamp) bool {
	p := f.set.get(f.name)
	if p == nil {
		return true // its address was deleted just before
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connectedStamp > 0 && p.problem == "" && at > p.connectedStamp
}

func (f sender) NoteUnstored(err error) {
	if p := f.set.get(f.name); p != nil && message.IsTreeFault(err) {
		p.mu.Lock()
		p.unstored++
		p.mu.Unlock()
	}
}

// noteRefused notes whether the clock of this node refuses links of the peer: ahead is the newest stamp of such a link.
// 0 means that an exchange has taken all links. It counts only if no link was refused since the exchange began, when
// refusals were counted.
func (p *peer) noteRefused(ahead symlinktree.Stamp, refusals int) {
	p.mu.Lock()
	if ahead > 0 {
		p.refusals++
	} else if p.refusals != refusals {
		ahead = p.newestRefused
	}
	changed := (ahead > 0) != (p.newestRefused > 0)
	p.newestRefused = ahead
	p.mu.Unlock()
	if changed {
		p.set.cfg.Wake()
	}
}

func (p *peer) refused() symlinktree.Stamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newestRefused
}
