package scrub

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/verifystate"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/logfile"
)

// This file reads the sectors that a repair has kept. docs/internals/VERIFY-FORMAT.md describes their file.

const (
	keptVersion = 1
	keptWindow  = 1 << 20 // the longest range of one line, in bytes
	maxKeptFile = 1 << 30 // bytes; the file shares its space with the logs
	sectorSize  = logfile.LastWriteSectorSize
)

// keptSectors is one line of the file.
type keptSectors struct {
	Version int               `json:"version"`
	Offsets []int64           `json:"offsets"` // in ascending order
	Copies  map[string][]byte `json:"copies"`  // the content of these sectors, by member
}

func (k keptSectors) encode() []byte {
	text, _ := json.Marshal(k) // it has only numbers and bytes
	// A crash may have left half a line before.
	return fmt.Appendf(nil, "\n%08x %s", crc32.ChecksumIEEE(text), text)
}

func parseKept(line []byte) (k keptSectors, ok bool) {
	sum, text, _ := bytes.Cut(line, []byte(" "))
	ok = string(sum) == fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) && json.Unmarshal(text, &k) == nil
	return k, ok && k.Version == keptVersion
}

func (e *env) keptFile(order string) string {
	return filepath.Join(e.r.Root, schema.RepairFile.Of(e.r.Res, e.r.Node, order).Path)
}

// RestoreKept logs the sectors that a repair has kept of a member, except those that have got new content since. It
// returns the amounts in words. It can be called from any goroutine.
func (v *Verifier) RestoreKept(ctx context.Context, order, member string) (string, error) {
	eng := v.r.Engine()
	if _, valid := barrierOf(snapshotPrefix + order); !valid {
		return "", fmt.Errorf("%q is not the number of a repair", order)
	} else if eng == nil {
		return "", errDetached
	}
	f, err := v.r.FS.OpenFile(v.keptFile(order), os.O_RDONLY, 0)
	if err != nil {
		return "", fmt.Errorf("only the primary of a repair keeps its sectors, until cron deletes them: %w", err)
	}
	defer f.Close()
	var kept, restored, damaged int
	lines := bufio.NewScanner(io.NewSectionReader(f, 1, math.MaxInt64-1))
	lines.Buffer(nil, 256*keptWindow)
	for lines.Scan() {
		k, ok := parseKept(lines.Bytes())
		if !ok {
			damaged++
		} else if k.Copies[member] != nil {
			n, err := k.restore(ctx, eng, member)
			kept += len(k.Offsets)
			restored += n
			if err != nil {
				return "", err
			}
		}
	}
	text := fmt.Sprintf("%d of %d kept sectors have the former content of %s", restored, kept, member)
	if restored < kept {
		text += "; the others were written or removed since the repair"
	}
	if damaged > 0 {
		err = fmt.Errorf("%s, but %d lines of %s are damaged or incomplete", text, damaged, v.keptFile(order))
	} else if kept == 0 {
		err = fmt.Errorf("that repair has kept nothing of %s", member)
	}
	return text, cmp.Or(lines.Err(), err)
}

// restore logs the content of a member for the sectors that still have that of any member, and returns their number.
func (k keptSectors) restore(ctx context.Context, eng *device.Engine, member string) (int, error) {
	first, end := k.Offsets[0], k.Offsets[len(k.Offsets)-1]+sectorSize
	if len(withoutHoles(eng.Layout(), extent.Range{Off: first, Len: end - first})) == 0 {
		return 0, nil
	}
	restored, copies := make(map[int64]bool), slices.Collect(maps.Values(k.Copies))
	err := eng.Rewrite(ctx, first, end-first, func(_ context.Context, p []byte, off int64, _ logfile.Position) error {
		err := eng.ReadAt(p, off)
		for i, at := range k.Offsets {
			if at < off || at+sectorSize > off+int64(len(p)) {
				continue
			}
			sector := p[at-off:][:sectorSize]
			if slices.ContainsFunc(copies, func(c []byte) bool { return bytes.HasPrefix(c[i*sectorSize:], sector) }) {
				copy(sector, k.Copies[member][i*sectorSize:])
				restored[at] = true
			}
		}
		return err
	})
	return len(restored), err
}

// A member saves what a repair or a full resync overwrites, so wrong content stays in its recovery window after its
// verdict is cleared. The link Differed records up to which position; see verifystate.CheckRecoveryWindow.

// hasDiffered reports whether the copy of m had wrong content up to the comparison that has found the verdicts after. A forced
// repair from a copy that differs declares all others wrong.
func hasDiffered(m string, order schema.VerifyOrder, before, after verdicts) bool {
	wrong := func(m string) bool {
		return verifystate.HasWrongContent(before[m]) || verifystate.HasWrongContent(after[m])
	}
	return wrong(m) || (order.Mode == schema.VerifyForce && wrong(order.Host))
}

// recordDiffered publishes that the recovery points of m before a position can have wrong content. The link never goes
// back.
func (e *env) recordDiffered(m string, until logfile.Position) error {
	if link := replica.OwnedBy(e.r, schema.Differed.Of(e.r.Res, m)); extent.After(until, link.Read().V) {
		return link.Set(until)
	}
	return nil
}

// afterOwnRecoveryWindow returns a position after all recovery points that this node keeps; zero if it keeps none.
func (e *env) afterOwnRecoveryWindow() (after logfile.Position) {
	for _, p := range snapshot.RecoveryWindowOf(e.cfg.Snapshots).Timeline().Points {
		end := p.End().At
		end.Offset++
		if extent.After(end, after) {
			after = end
		}
	}
	return after
}
