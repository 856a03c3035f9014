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

	"mars/cluster/internal/model/job"
	"mars/cluster/internal/model/trust"
	"mars/cluster/internal/model/verifystate"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// A past has what the disk of its member had, including corruption that was overwritten before a verify could find it.
// So the other members that have the moment are witnesses: each sends a digest of what the rewind would write.

// crossCheckPolls is how long a witness may take to replay the log, in multiples of Config.Poll.
const crossCheckPolls = 3

// digestOf returns a digest of the blocks in which a snapshot differs from the device. It does not depend on when the
// member has taken its points.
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
	err := changes(ctx, snap, device.LayoutOf(eng), 0, func(f frame) error {
		if f.Kind == kindData {
			return add(f.Off, f.Len)
		}
		return eachWithData(ctx, eng, f.Off, f.Off+f.Len, add)
	})
	return hex.EncodeToString(sum.Sum(nil)[:16]), err
}

// sectorSize is the unit of a digest, in bytes. Holes can begin at any sector.
const sectorSize = 512

// crossCheckers returns the members whose past can confirm a moment now.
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

// confirm compares the source of a rewind with the witnesses, while the device is closed. It returns the rewind from a
// member of their majority. If they differ without a majority, only force keeps the source.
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
				w.r.Log.Info("a member cannot confirm the moment of a rewind", logkey.Peer, m, logkey.Err, err)
			}
		})
	}
	wg.Wait()
	chosen, err := chooseSource(planned, answers)
	if err != nil || chosen.Source != planned.Source {
		w.r.Log.Error("the pasts of the members differ", "at", planned.At, "source", chosen.Source)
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
	return planned, fmt.Errorf("the pasts of %s differ at that moment, and no majority tells which one is right; "+
		"check them with marsadm snapshot --at, and run marsadm down on the wrong member for the rewind. --force takes that of %s",
		strings.Join(names, " and "), planned.Source)
}
