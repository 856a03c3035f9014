package resync

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/history"
	"mars/device"
	"mars/internal/format/blockquery"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/transport"
)

// Incremental resync: two devices with a common history can differ only where one of them was written after the fork.
//
// marsadm invalidate requests a dirty bitmap, the map, of what this node has written since the fork. The disk is closed
// meanwhile (Offer). marsd keeps the map in a file, because the logs from which it is built are deleted later. Replay
// brings the writes of the source (rejoin.go). If a log for that is gone, the source adds its writes to the map when
// the resync starts (Changes). A token in the link resync-H ties the file to this one resync. If the link is missing or
// has another token, or if anything is unknown, the whole disk is compared.

// changeMap is the content of the file: the regions that can differ since Base.
type changeMap struct {
	Token string           `json:"token"`
	Base  logfile.Position `json:"base"`
	Size  int64            `json:"size"`
	Disk  string           `json:"disk"` // the map is valid for this disk only
	Sum   [32]byte         `json:"sum"`  // SHA-256 of the map that follows

	Rejoin *rejoin `json:"rejoin,omitempty"` // nil: the source has to add its writes
	// Copied is set if the disk has the complete copy of a resync whose end replay has not reached. It can have parts
	// of all writes from Base up to there, so the source must have these writes.
	Copied logfile.Position `json:"copied,omitzero"`
	// Sectors is DirtyBitmap.EncodeSectors of the map. Version 0.5 drops it when it adds to the map.
	Sectors []byte `json:"sectors,omitempty"`
	// Confined is set if the resync writes only to the regions of the map. Early versions also copy short ranges between
	// them, and drop this field when they add to the map.
	Confined bool `json:"confined,omitempty"`

	changes *device.DirtyBitmap
}

func (s *Syncer) mapFile() string {
	return filepath.Join(s.root, schema.ResyncFile.Of(s.res, s.node).Path)
}

// token returns the token of the map that the resync has to use; "" if it has to compare everything.
func (s *Syncer) token() string { return schema.Resync.Of(s.res, s.node).Get(s.r.Links()) }

// maxMapFile is the largest file of a map, in bytes. The sectors are in base64.
const maxMapFile = transport.MaxChanges + blockquery.MaxEncodedSectors*4/3 + 4096

// addChanges adds the regions that the source has written. fs.ErrNotExist: the source does not know them.
func (s *Syncer) addChanges(ctx context.Context, p *transport.Peer, m *changeMap) error {
	b, sectors, err := p.Changes(ctx, string(s.res), m.Size, device.DirtyBitmapLen(m.Size, s.cfg.Sizes.Fine),
		transport.Position{Log: m.Base.Log.String(), Offset: m.Base.Offset})
	if err != nil {
		return err
	}
	theirs, err := device.DecodeDirtyBitmap(m.Size, s.cfg.Sizes.Fine, b)
	if err != nil {
		return err
	}
	theirs.DecodeSectors(sectors)
	return m.changes.Union(theirs)
}

// regionsToCompare returns the regions that a resync from p has to compare; nil: everything. It stores the changes of
// this source in the file: the resync also copies some data next to these regions, which another source may lack.
func (s *Syncer) regionsToCompare(ctx context.Context, p *peer, now logfile.Position) (*device.DirtyBitmap, error) {
	token := s.token()
	if token == "" {
		return nil, nil
	}
	m, err := s.loadMap(token)
	if err == nil && !m.Copied.Log.IsZero() {
		if has, ended := s.sourceHas(ctx, p.name, now, m.Copied); ended != nil {
			return nil, ended
		} else if !has {
			err = fmt.Errorf("%s lacks what the previous resync has copied", p.name)
		}
	}
	if err == nil && s.replayBrings(ctx, p.name, now, m) {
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
		s.log.Warn("the whole disk is compared, because the changed blocks are not known", logkey.Peer, p.name, logkey.Err, err)
		return nil, s.ForgetMap()
	}
	return m.changes, nil
}

// ForgetMap deletes the map, so that the next resync compares everything. That is durable before any link that depends
// on it is written.
func (s *Syncer) ForgetMap() error {
	if s.own.token.Read().State != schema.Missing {
		if err := errors.Join(s.own.token.Delete(), s.r.Sync()); err != nil {
			return err
		}
	}
	return s.r.Remove(s.mapFile())
}

// VoidMap deletes a map that no resync uses yet, because the disk is being opened: the map would lack all later writes.
func (s *Syncer) VoidMap() {
	if s.token() != "" {
		return // a resync uses it: what is replayed from now on is in the history of the source
	}
	if err := s.r.Remove(s.mapFile()); err != nil {
		s.log.Error("cannot remove a file", logkey.Path, s.mapFile(), logkey.Err, err)
	}
}

// saveMap stores a map durably. Without space for its sectors, the granules still spare the resync a full comparison.
func (s *Syncer) saveMap(m *changeMap) error {
	m.Sectors = m.changes.EncodeSectors()
	err := s.writeMap(m)
	if errors.Is(err, syscall.ENOSPC) {
		m.Sectors = nil
		return s.writeMap(m)
	}
	return err
}

func (s *Syncer) writeMap(m *changeMap) error {
	b := m.changes.Encode()
	m.Sum = sha256.Sum256(b)
	head, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return replica.WriteFile(s.fs, s.mapFile(), append(append(head, '\n'), b...), true)
}

// loadMap reads the map if it belongs to the resync with this token.
func (s *Syncer) loadMap(token string) (*changeMap, error) {
	b, err := replica.ReadFile(s.fs, s.mapFile(), maxMapFile)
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
		return nil, errors.New("the dirty bitmap belongs to another resync")
	}
	if disk := s.r.MemberState().Disk; m.Disk != disk {
		return nil, fmt.Errorf("the dirty bitmap is for %q, and the disk is %q now", m.Disk, disk)
	}
	m.changes, err = device.DecodeDirtyBitmap(m.Size, s.cfg.Sizes.Fine, b)
	if err != nil {
		return nil, err
	}
	m.changes.DecodeSectors(m.Sectors)
	return m, nil
}

// Changes returns the regions and the sectors that this primary has written since base. fs.ErrNotExist: they are
// unknown. It can be called from any goroutine.
func (s *Syncer) Changes(ctx context.Context, size int64, base logfile.Position) (bitmap, sectors []byte, err error) {
	eng := s.r.Engine()
	if eng == nil || eng.Status().Mode != device.Logging {
		return nil, nil, fmt.Errorf("%s does not write %s now", s.node, s.res)
	}
	if size > eng.Size() { // a smaller replica compares all that lies after its map
		return nil, nil, fmt.Errorf("%s has %d bytes on %s: %w", s.res, eng.Size(), s.node, fs.ErrNotExist)
	}
	m := device.NewDirtyBitmap(size, s.cfg.Sizes.Fine)
	err = device.ErrChangesUnknown
	if !s.cfg.GivenUp() { // discarded writes can be on the disk, but are in no log
		var parts []device.LogPart
		if parts, err = changedSince(s.r.History(), s.node, eng.Status().Current, base); err == nil {
			err = eng.Changes(ctx, m, parts)
		}
	}
	if errors.Is(err, device.ErrChangesUnknown) {
		return nil, nil, fmt.Errorf("%s of %s since %s: %w: %w", s.res, s.node, base, err, fs.ErrNotExist)
	}
	return m.Encode(), m.EncodeSectors(), err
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
