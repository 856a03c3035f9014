package peers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/internal/logkey"
	"mars/internal/treefault"
	"mars/symlinktree"
	"mars/transport"
)

func (p *peer) antiEntropy(ctx context.Context, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(p.set.cfg.AntiEntropy)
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
			_, _, err = p.exchange(ctx, false)
		case <-retry:
			if ahead <= p.set.tree.Clock().Limit() { // else the clock still refuses the links
				_, _, err = p.exchange(ctx, false)
			}
		case <-p.compare:
			err = p.fetchUnstored(ctx)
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
	before := s.tree.Clock().Now()
	root, dirs, epoch, seq, err := p.client.TreeDigests(ctx)
	if err != nil {
		return 0, 0, err
	}
	differ, refused := s.merger.DirsToRecheck(p.name, gap)
	if root != s.tree.RootDigest() {
		differ = append(differ, differing(s.tree.DirDigests(), dirs)...)
	}
	if len(differ) == 0 {
		p.noteRefused(0, refusals)
		return epoch, seq, nil
	}
	slices.Sort(differ)
	differ = slices.Compact(differ)
	entries, err := p.client.TreeDirs(ctx, differ)
	if err != nil {
		s.merger.Recheck(p.name, refused...)
		return 0, 0, err
	}
	p.noteRefused(s.merge(p.name, withoutLaterHeartbeats(entries, before)), refusals)
	return epoch, seq, nil
}

// withoutLaterHeartbeats removes heartbeats that are newer than the digests by which the directories were chosen. A heartbeat
// promises that everything before it is here, but a directory that was created after the digests is missing. The change
// feed brings both, in order.
func withoutLaterHeartbeats(entries []transport.TreeEntry, digests symlinktree.Stamp) []transport.TreeEntry {
	return slices.DeleteFunc(entries, func(e transport.TreeEntry) bool {
		return symlinktree.Stamp(e.Stamp) > digests && symlinktree.IsBeacon(e.Path)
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

// merge merges links of a peer into the tree. ahead: see merge.Merger.Merge.
func (s *Set) merge(from string, list []transport.TreeEntry) (ahead symlinktree.Stamp) {
	entries := make([]symlinktree.Entry, len(list))
	for i, e := range list {
		entries[i] = symlinktree.Entry{Path: e.Path, Value: e.Value, Stamp: symlinktree.Stamp(e.Stamp)}
	}
	ahead, err := s.merger.Merge(sender{s, from}, entries)
	if err != nil {
		sender{s, from}.NoteUnstored(err)
		if s.TreeFault().Text == "" { // else the cause is in the log already
			s.log.Error("links of peer refused", logkey.Peer, from, logkey.Err, err)
		}
	}
	return ahead
}

// sender is a merge.Sender. It looks the peer up for each question, because merged links can change its address.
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
	if p := f.set.get(f.name); p != nil && treefault.Is(err) {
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
