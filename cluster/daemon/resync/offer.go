package resync

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Offer builds the map and answers marsadm. It can be called from any goroutine. The disk must be closed, because the
// map would lack later writes. Offer takes as long as reading the logs does, and cancels the previous Offer.
func (s *Syncer) Offer(ctx context.Context, since string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if older := s.cancelOffer.Swap(&cancel); older != nil {
		(*older)()
	}
	s.offering.Lock()
	defer s.offering.Unlock()
	answer, err := s.prepareMap(ctx, since)
	if ctx.Err() != nil {
		return // the answer "no" would make the resync compare everything
	}
	if err != nil {
		answer = schema.ResyncOffer{Why: err.Error()}
	}
	if err := s.own.offer.Touch(answer); err != nil {
		s.log.Error("cannot answer marsadm", logkey.Err, err)
	}
}

// Limits of requests.
const (
	// OfferDeadline is how long an Offer waits for the amount that the primary has written. The resync asks again.
	OfferDeadline = 60 * time.Second
)

func (s *Syncer) prepareMap(ctx context.Context, since string) (answer schema.ResyncOffer, err error) {
	request := schema.ResyncRequest.Of(s.node, s.res).Parse(since)
	if request.State != schema.Present {
		return answer, fmt.Errorf("%.80q is no log position", since)
	}
	node := s.node
	in := s.r.MemberState()
	switch {
	case !s.diskClosed(ctx):
		return answer, fmt.Errorf("the disk of %s on %s is not closed", s.res, node)
	case !in.Consistent() && !s.lacksOnlyLog(&in):
		return answer, fmt.Errorf("the disk of %s on %s is inconsistent, because its initial sync or resync has not finished", s.res, node)
	case !diskstate.Layout(s.r.Links(), s.res, node).Reads(schema.Layout.Of(s.res).Get(s.r.Links())):
		return answer, fmt.Errorf("%s has other volumes of %s than the primary", node, s.res)
	case s.cfg.GivenUp():
		return answer, fmt.Errorf("a part of a log was discarded on %s", node)
	}
	if err := s.cfg.CheckDisk(&in); err != nil {
		return answer, err
	}
	base := limitToDisk(request.V, in.Pos)
	m := &changeMap{Token: rand.Text(), Base: base, Size: in.Size, Disk: in.Disk, Confined: true}
	m.changes = device.NewDirtyBitmap(in.Size, s.cfg.Sizes.Fine)
	p := s.cfg.Peer(in.Primary)
	if p == nil {
		return answer, fmt.Errorf("the primary %q is not known", in.Primary)
	}
	if !in.Consistent() {
		m.Base, m.Copied = in.DiskPosition(), s.copiedEnd(&in)
	} else if err := s.addOwnWrites(ctx, &in, &peer{in.Primary, p}, m); err != nil {
		return answer, err
	}
	if err := s.saveMap(m); err != nil {
		return answer, err
	}
	// If the disk is opened from now on, VoidMap removes the file.
	if !s.diskClosed(ctx) || s.r.MemberState().Pos != in.Pos {
		return answer, fmt.Errorf("the disk of %s on %s was opened meanwhile", s.res, node)
	}
	return s.describe(ctx, p, m)
}

// lacksOnlyLog reports whether a resync has copied everything from the history of the primary, and replay has not
// reached the sync end. Such a disk differs only where the primary has written since the position of replay.
func (s *Syncer) lacksOnlyLog(in *plan.MemberState) bool {
	h := s.r.History()
	isCopied := in.PosOK && in.Synced >= in.Size && plan.AwaitingSyncEnd(in)
	if !isCopied || h.HasLeft(in.Primary, h.Written(s.node, in.Pos.DirtyEnd())) {
		return false
	}
	return h.Has(in.Primary, h.Newest(in.Primary), s.copiedEnd(in))
}

// copiedEnd returns the end of the writes that a complete resync or replay can have brought.
func (s *Syncer) copiedEnd(in *plan.MemberState) logfile.Position {
	end := plan.SyncEnd(in)
	if end.Log == in.DiskPosition().Log {
		end.Offset = max(end.Offset, in.Pos.End())
	}
	return s.r.History().Written(in.Primary, end)
}

// addOwnWrites adds the regions that a consistent disk has got since the base, and plans a rejoin if that is possible.
func (s *Syncer) addOwnWrites(ctx context.Context, in *plan.MemberState, primary *peer, m *changeMap) error {
	parts, err := changedSince(s.r.History(), s.node, in.DiskPosition().Log, m.Base)
	if err != nil {
		return err
	}
	parts[0].AtLeast = in.Pos.End() // the disk can have writes up to here
	chain, err := logfile.OpenChain(s.fs, filepath.Join(s.root, s.res.Dir()))
	if err != nil {
		return err
	}
	defer chain.Close()
	written := device.ReadChangeTracker(s.fs, filepath.Join(s.root, schema.WrittenFile.Of(s.res, s.node).Path), in.Size,
		in.DiskPosition().Log)
	if err := device.ScanChanges(ctx, chain, written, m.changes, parts); err != nil {
		return err
	}
	if err := s.planRejoin(ctx, chain, primary, m); err != nil {
		s.log.Info("the writes of the primary are compared instead of replayed", logkey.Err, err)
	} else {
		m.Token = schema.RejoinToken(m.Token, m.Rejoin.First)
	}
	return nil
}

// describe returns the offer for a map with the writes of this node. It fails only if the primary does not know its own
// writes. If the primary does not answer, the offer says that the whole device can differ.
func (s *Syncer) describe(ctx context.Context, primary *transport.Peer, m *changeMap) (schema.ResyncOffer, error) {
	offer := schema.ResyncOffer{Token: m.Token, Local: m.changes.Bytes(), All: m.Size}
	var err error
	if m.Rejoin == nil {
		ctx, cancel := context.WithTimeout(ctx, OfferDeadline)
		defer cancel()
		err = s.addChanges(ctx, primary, m)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return schema.ResyncOffer{}, err
	} else if err == nil {
		offer.All = m.changes.Bytes()
	}
	return offer, nil
}

// limitToDisk returns base, or the position of the disk if that is earlier in the same log: a node that could not write
// everything back has more in its log than on its disk. If the disk is still in an earlier log, history.Since returns
// an error.
func limitToDisk(base logfile.Position, disk symlinktree.Replay) logfile.Position {
	if base.Log == disk.Log() {
		base.Offset = min(base.Offset, disk.Min)
	}
	return base
}

// diskClosed reports whether the disk is closed and will remain so: no transition is running, and attach is off.
func (s *Syncer) diskClosed(ctx context.Context) bool {
	answer := make(chan bool, 1)
	s.cfg.Run(ctx, func() {
		in := s.r.MemberState()
		answer <- s.r.Engine() == nil && s.cfg.Idle() && !in.Attach
	})
	select {
	case closed := <-answer:
		return closed
	case <-s.ctx.Done():
	case <-ctx.Done():
	}
	return false
}
