package pitr

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"mars/cluster/model/job"
	"mars/cluster/model/trust"
	"mars/cluster/model/verifystate"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// A recovery window holds whatever the disk of its member held, including corruption that was overwritten before a
// scrub could find it. So a rollback is cross-checked: each other member that has the recovery point sends a digest of
// what the rollback would write.

// crossCheckPolls is how long a cross-checking member may take to replay the log, in multiples of Config.Poll.
const crossCheckPolls = 3

// digestOf returns a digest of the blocks in which a snapshot differs from the device. It does not depend on when the
// member has taken its base snapshots.
func (p *Controller) digestOf(ctx context.Context, eng *device.Engine, snap *snapshot.Snapshot) (string, error) {
	sum := sha256.New()
	then := make([]byte, pieceSize)
	now := make([]byte, pieceSize)
	readRecoveryWindow := p.readerOf(ctx, snap)
	add := func(off, length int64) error {
		if err := readRecoveryWindow(then[:length], off); err != nil {
			return err
		}
		if err := p.readPresent(ctx, eng, now[:length], off); err != nil {
			return err
		}
		for at := int64(0); at < length; at += sectorSize {
			if end := min(at+sectorSize, length); !bytes.Equal(then[at:end], now[at:end]) {
				sum.Write(binary.BigEndian.AppendUint64(nil, uint64(off+at)))
				sum.Write(then[at:end])
			}
		}
		return nil
	}
	err := changes(ctx, snap, eng.Layout(), 0, func(f frame) error {
		if f.Kind == kindData {
			return add(f.Off, f.Len)
		}
		return eachWithData(ctx, eng, f.Off, f.Off+f.Len, add)
	})
	return hex.EncodeToString(sum.Sum(nil)[:16]), err
}

// sectorSize is the unit of a digest, in bytes. Holes can begin at any sector.
const sectorSize = 512

// crossCheckers returns the members whose recovery window can confirm a recovery point now.
func (w *rewinder) crossCheckers(source string, at logfile.Position) []string {
	s, r := w.r.Links(), w.r.Res
	faked := func(m string) bool { return schema.Faked.Of(r, m).Get(s).All } // then the blocks that were never written can differ
	if faked(source) {
		return nil
	}
	members := w.sources()
	if !slices.Contains(members, source) { // it has only a snapshot
		members = append(members, source)
	}
	return slices.DeleteFunc(members, func(m string) bool {
		return m != source && (w.holdsBack(m) || faked(m) || !trust.MaySupply(s, r, m) || verifystate.CheckRecoveryWindow(s, r, m, at) != nil)
	})
}

// confirm cross-checks the source of a rollback with the other members, while the device is closed. It returns the
// rollback from a member of the majority. If the members differ and there is no majority, only force keeps the source.
func (w *rewinder) confirm(ctx context.Context, pointInTime string, planned schema.RewindResult, force bool) (schema.RewindResult, error) {
	at, err := logfile.ParsePosition(planned.At)
	since, sinceErr := logfile.ParsePosition(planned.Before)
	members := w.crossCheckers(planned.Source, at)
	if err := cmp.Or(err, sinceErr); err != nil || len(members) < 2 {
		return planned, err
	}
	answers := make([]schema.RewindResult, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			var err error
			q := query{PointInTime: pointInTimeOn(m, pointInTime, planned.At), Since: since, Force: true, Digest: true}
			if answers[i], _, err = w.askAmount(ctx, m, q); err != nil {
				w.r.Log.Info("a member cannot confirm the recovery point of a rollback", logkey.Peer, m, logkey.Err, err)
			}
		})
	}
	wg.Wait()
	chosen, err := chooseSource(planned, answers)
	if err != nil || chosen.Source != planned.Source {
		w.r.Log.Error("the members have different data for the recovery point", "at", planned.At, "source", chosen.Source)
	}
	if err == nil && chosen.Risk != "" {
		err = errors.New(chosen.Risk)
	}
	if force && err != nil {
		chosen.Risk, err = err.Error(), nil
	}
	return chosen, cmp.Or(context.Cause(ctx), job.NeedsForce.Wrap(err))
}

// chooseSource returns planned unless the majority of the answers contradicts it. Answers without a digest do not count.
func chooseSource(planned schema.RewindResult, answers []schema.RewindResult) (schema.RewindResult, error) {
	var names []string
	votes := make(map[string]int)
	own := ""
	for _, a := range answers {
		if a.Digest == "" || a.Size != planned.Size {
			continue
		}
		votes[a.Digest]++
		names = append(names, a.Source)
		if a.Source == planned.Source {
			own = a.Digest
		}
	}
	wins := func(digest string) bool { return 2*votes[digest] > len(names) }
	if len(names) < 2 || wins(own) {
		return planned, nil
	}
	for _, a := range answers {
		if wins(a.Digest) && a.Size == planned.Size {
			return a, nil
		}
	}
	return planned, fmt.Errorf("%s have different data for that point in time, and no majority tells which one is right; "+
		"check them with marsadm snapshot --at, and run marsadm down on the wrong member for the rollback. --force uses the data of %s",
		strings.Join(names, " and "), planned.Source)
}
