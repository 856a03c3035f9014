package fullsync

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"mars/cluster/history"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/local"
	"mars/device"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Incremental sync: two devices with a common history can differ only where one of them was written after the fork.
//
// marsadm invalidate requests the map of what this node has written since then, while the disk is closed (Offer). marsd
// keeps the map in a file, because the logs from which it is made are deleted later. Replay brings what the source has
// written (rejoin.go). If a log for that is gone, the source adds its writes to the map when the sync starts (Changes).
// A token in the link resync-H ties the file to this one sync. If the link is missing, has another token, or anything is
// unknown, everything is compared.

// changeMap is the content of the file: the regions that can differ since Base.
type changeMap struct {
	Token string           `json:"token"`
	Base  logfile.Position `json:"base"`
	Size  int64            `json:"size"`
	Disk  string           `json:"disk"` // the map is valid for this disk only
	Sum   [32]byte         `json:"sum"`  // SHA-256 of the map that follows

	Rejoin *rejoin `json:"rejoin,omitempty"` // nil: the source has to add its writes

	changes *device.DirtyBitmap
}

func (s *syncer) mapFile() string {
	return filepath.Join(s.root, schema.ResyncFile.Of(s.res, s.node).Path)
}

// token returns the token of the map that the sync has to use; "" if it has to compare everything.
func (s *syncer) token() string { return schema.Resync.Of(s.res, s.node).Get(s.r.Links()) }

// Offer prepares the map and answers marsadm. It can be called from any goroutine. The disk must be closed, because the
// map lacks later writes. It takes as long as the logs need, and ends the Offer before it.
func (s *syncer) Offer(ctx context.Context, since string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if older := s.cancelOffer.Swap(&cancel); older != nil {
		(*older)()
	}
	s.offering.Lock()
	defer s.offering.Unlock()
	answer, err := s.prepareMap(ctx, since)
	if ctx.Err() != nil {
		return // the answer "no" would make the sync compare everything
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
	// OfferDeadline is how long an Offer waits for the amount that the primary has written. The sync asks again.
	OfferDeadline = 60 * time.Second
	// ChangesTimeout is not used.
	//
	// Deprecated: a sync waits for the changes of its source as long as the source answers.
	ChangesTimeout = 10 * time.Minute
	maxMapFile     = transport.MaxChanges + 4096
)

func (s *syncer) prepareMap(ctx context.Context, since string) (answer schema.ResyncOffer, err error) {
	request := schema.ResyncRequest.Of(s.node, s.res).Parse(since)
	if request.State != schema.Present {
		return answer, fmt.Errorf("%.80q is no log position", since)
	}
	node := s.node
	in := s.r.Intent()
	switch {
	case !s.diskClosed(ctx):
		return answer, fmt.Errorf("the disk of %s on %s is not closed", s.res, node)
	case !in.Consistent():
		return answer, fmt.Errorf("the disk of %s on %s is no old version of the device: its sync has not finished", s.res, node)
	case !growth.Layout(s.r.Links(), s.res, node).Reads(schema.Layout.Of(s.res).Get(s.r.Links())):
		return answer, fmt.Errorf("%s has other volumes of %s than the primary", node, s.res)
	case s.cfg.GivenUp():
		return answer, fmt.Errorf("a part of a log was discarded on %s", node)
	}
	if err := s.cfg.CheckDisk(&in); err != nil {
		return answer, err
	}
	base := limitToDisk(request.V, in.Pos)
	m := &changeMap{Token: rand.Text(), Base: base, Size: in.Size, Disk: in.Disk, changes: device.NewDirtyBitmap(in.Size, s.cfg.Sizes.Fine)}
	parts, err := changedSince(s.r.History(), node, in.DiskPosition().Log, base)
	if err != nil {
		return answer, err
	}
	parts[0].AtLeast = in.Pos.End() // the disk can have writes up to here
	chain, err := logfile.OpenChain(s.fs, filepath.Join(s.root, s.res.Dir()))
	if err != nil {
		return answer, err
	}
	defer chain.Close()
	written := device.ReadRegionTracker(s.fs, filepath.Join(s.root, schema.WrittenFile.Of(s.res, s.node).Path), in.Size,
		in.DiskPosition().Log)
	if err := device.ScanChanges(ctx, chain, written, m.changes, parts); err != nil {
		return answer, err
	}
	p := s.cfg.Peer(in.Primary)
	if p == nil {
		return answer, fmt.Errorf("the primary %q is not known", in.Primary)
	}
	if err := s.planRejoin(ctx, chain, &peer{in.Primary, p}, m); err != nil {
		s.log.Info("the writes of the primary are compared instead of replayed", logkey.Err, err)
	} else {
		m.Token = schema.RejoinToken(m.Token, m.Rejoin.First)
	}
	if err := s.saveMap(m); err != nil {
		return answer, err
	}
	// If the disk is opened from now on, VoidMap removes the file.
	if !s.diskClosed(ctx) || s.r.Intent().Pos != in.Pos {
		return answer, fmt.Errorf("the disk of %s on %s was opened meanwhile", s.res, node)
	}
	return s.describe(ctx, p, m)
}

// describe returns the offer of a map with the writes of this node. It fails only if the primary does not know its own
// writes. Without an answer of the primary, the amount that can differ is the size.
func (s *syncer) describe(ctx context.Context, primary *transport.Peer, m *changeMap) (schema.ResyncOffer, error) {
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
	if base.Log == position.Log(disk) {
		base.Offset = min(base.Offset, disk.Min)
	}
	return base
}

// addChanges adds the regions that the source has written. fs.ErrNotExist: the source does not know them.
func (s *syncer) addChanges(ctx context.Context, p *transport.Peer, m *changeMap) error {
	b, err := p.Changes(ctx, string(s.res), m.Size, device.DirtyBitmapLen(m.Size, s.cfg.Sizes.Fine),
		transport.Position{Log: m.Base.Log.String(), Offset: m.Base.Offset})
	if err != nil {
		return err
	}
	theirs, err := device.DecodeDirtyBitmap(m.Size, s.cfg.Sizes.Fine, b)
	if err != nil {
		return err
	}
	return m.changes.Union(theirs)
}

// regionsToCompare returns the regions that a sync from p has to compare; nil: everything. It stores the changes of
// this source in the file: the sync also copies some data next to these regions, which another source may lack.
func (s *syncer) regionsToCompare(ctx context.Context, p *peer) (*device.DirtyBitmap, error) {
	token := s.token()
	if token == "" {
		return nil, nil
	}
	m, err := s.loadMap(token)
	if err == nil && s.replayBrings(p.name, m) {
		return m.changes, nil
	}
	if err == nil {
		if err = s.addChanges(ctx, p.client, m); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err // the next attempt asks again
		}
	}
	if err == nil {
		err = s.saveMap(m)
	}
	if err != nil {
		s.log.Warn("everything is compared, because it is not known what can differ", logkey.Peer, p.name, logkey.Err, err)
		return nil, s.ForgetMap()
	}
	return m.changes, nil
}

// ForgetMap deletes the map, so that the next sync compares everything. That is durable before any link that depends on
// it is written.
func (s *syncer) ForgetMap() error {
	if s.own.token.Read().State != schema.Missing {
		if err := errors.Join(s.own.token.Delete(), s.r.Sync()); err != nil {
			return err
		}
	}
	return s.r.Remove(s.mapFile())
}

// VoidMap deletes a map that no sync uses yet, because the disk is being opened: the map would lack all later writes.
func (s *syncer) VoidMap() {
	if s.token() != "" {
		return // a sync uses it: what is replayed from now on is in the history of the source
	}
	if err := s.r.Remove(s.mapFile()); err != nil {
		s.log.Error("cannot remove a file", logkey.Path, s.mapFile(), logkey.Err, err)
	}
}

// diskClosed reports whether the disk is closed and will remain so: no transition is running, and attach is off.
func (s *syncer) diskClosed(ctx context.Context) bool {
	answer := make(chan bool, 1)
	s.cfg.Run(ctx, func() {
		in := s.r.Intent()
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

func (s *syncer) saveMap(m *changeMap) error {
	b := m.changes.Encode()
	m.Sum = sha256.Sum256(b)
	head, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return local.WriteFile(s.fs, s.mapFile(), append(append(head, '\n'), b...), true)
}

// loadMap reads the map if it belongs to the sync with this token.
func (s *syncer) loadMap(token string) (*changeMap, error) {
	b, err := local.ReadFile(s.fs, s.mapFile(), maxMapFile)
	if err != nil {
		return nil, err
	}
	head, b, _ := bytes.Cut(b, []byte("\n"))
	m := &changeMap{}
	if err := json.Unmarshal(head, m); err != nil {
		return nil, fmt.Errorf("%s: %w", s.mapFile(), err)
	}
	if m.Size < 1 || sha256.Sum256(b) != m.Sum {
		return nil, fmt.Errorf("%s is damaged", s.mapFile())
	}
	if m.Token != token {
		return nil, errors.New("the map of what can differ belongs to another sync")
	}
	if disk := s.r.Intent().Disk; m.Disk != disk {
		return nil, fmt.Errorf("the map of what can differ is of %q, and the disk is %q now", m.Disk, disk)
	}
	m.changes, err = device.DecodeDirtyBitmap(m.Size, s.cfg.Sizes.Fine, b)
	return m, err
}

// Changes returns the regions that this primary has written since base. fs.ErrNotExist: they are unknown. It can be
// called from any goroutine.
func (s *syncer) Changes(ctx context.Context, size int64, base logfile.Position) ([]byte, error) {
	eng := s.r.Engine()
	if eng == nil || eng.Status().Mode != device.Logging {
		return nil, fmt.Errorf("%s does not write %s now", s.node, s.res)
	}
	if size != eng.Size() {
		return nil, fmt.Errorf("%s has %d bytes on %s: %w", s.res, eng.Size(), s.node, fs.ErrNotExist)
	}
	m := device.NewDirtyBitmap(size, s.cfg.Sizes.Fine)
	err := device.ErrChangesUnknown
	if !s.cfg.GivenUp() { // discarded writes can be on the disk, but are in no log
		var parts []device.LogPart
		if parts, err = changedSince(s.r.History(), s.node, eng.Status().Current, base); err == nil {
			err = eng.Changes(ctx, m, parts)
		}
	}
	if errors.Is(err, device.ErrChangesUnknown) {
		return nil, fmt.Errorf("%s of %s since %s: %w: %w", s.res, s.node, base, err, fs.ErrNotExist)
	}
	return m.Encode(), err
}

// changedSince returns the parts of logs with the writes of host from base up to its log current.
func changedSince(h *history.History, host string, current logfile.Name, base logfile.Position) (parts []device.LogPart, err error) {
	list, err := h.Since(host, current, base)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", device.ErrChangesUnknown, err)
	}
	for _, s := range list {
		parts = append(parts, device.LogPart{Name: s.Log, From: s.From, To: s.To, Hole: s.Gap})
	}
	return parts, nil
}
