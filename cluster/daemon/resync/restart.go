package resync

import (
	"context"
	"errors"
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// A resync starts over when another member becomes primary, or when its source loses writes. An incremental one can
// keep its map. So far it has written only to the regions of the map, and it compares all of these again, so no copied
// block with a lost write remains. The rest of the disk has only what replay has brought, and regionsToCompare adds the
// changes of the new source.

// reviseMap prepares the map for a resync that starts over from source, whose position is now. It deletes a map that
// can lack a difference from that source.
func (s *Syncer) reviseMap(ctx context.Context, source string, now logfile.Position) error {
	token := s.token()
	if token == "" {
		return s.ForgetMap()
	}
	m, err := s.loadMap(token)
	if err == nil {
		err = s.checkMapHolds(ctx, m, source, now)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		s.log.Warn("the whole disk is compared, because the changed blocks are not known", logkey.Peer, source, logkey.Err, err)
		return s.ForgetMap()
	}
	m.Sectors = nil // any sector of a copied region can have a lost write
	return s.writeMap(m)
}

// checkMapHolds returns an error if this disk can differ from that of source outside of the map and of the changes of
// that source.
func (s *Syncer) checkMapHolds(ctx context.Context, m *changeMap, source string, now logfile.Position) error {
	links := s.r.Links()
	switch {
	case !m.Confined:
		return errors.New("an older version has run a part of the resync")
	case s.own.source.Read().V.UpTo.Log.IsZero():
		return errors.New("the origin of the data on this disk is not known")
	case schema.Faked.Of(s.res, source).Get(links).All:
		return fmt.Errorf("fake-sync or set-replay was used on %s", source)
	case schema.OtherLog.Of(s.res, source).Exists(links):
		return fmt.Errorf("%s has another log of the same name", source)
	}
	replayed := s.r.History().Written(s.node, s.replayedEnd())
	has, err := s.sourceHas(ctx, source, now, replayed)
	if err == nil && !has {
		return fmt.Errorf("%s lacks writes that replay has brought, up to %s", source, replayed)
	}
	return err
}

// replayedEnd returns the end of the writes that replay has put on this disk, or is about to.
func (s *Syncer) replayedEnd() logfile.Position {
	onDisk := s.r.MemberState().Pos.DirtyEnd() // after a crash, replay resumes before it
	ingested := s.r.Engine().Status().IngestEnd
	if ingested.Passed(onDisk) {
		return ingested
	}
	return onDisk
}
