//go:build e2e

package power

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"mars/e2e/internal/rig"
	"mars/logfile"
)

// The findings of checkRecovery.
var (
	errLostLog   = errors.New("the log lacks promised records")
	errWrongDisk = errors.New("the disk differs from the log")
)

// checkRecovery starts an engine on what a crash has left. It has to repair the dirty zone, and to apply at least the
// promised bytes of the log. After both steps the disk must be exactly the log up to its position.
func (l *engineLoad) checkRecovery(t *testing.T, files engineFiles, dirty zone, promised int64) (finding error) {
	synctest.Test(t, func(t *testing.T) {
		e := files.open(t, dirty, nil, func(zone) {})
		defer func() { finding = errors.Join(finding, e.close()) }()
		finding = l.recoverEngine(t, e, files, promised)
	})
	return finding
}

func (l *engineLoad) recoverEngine(t *testing.T, e *engine, files engineFiles, promised int64) error {
	ctx, cancel := context.WithTimeout(t.Context(), recoverLimit)
	defer cancel()
	checkDisk := func(after string) error {
		if err := e.SetReplay(ctx, false); err != nil {
			return fmt.Errorf("%w: %s: %w", errLostLog, after, err)
		}
		at := e.Status().Applied.Offset
		if !bytes.Equal(rig.ReadFile(t, files.Disk), l.imageAt(at)) {
			return fmt.Errorf("%w up to %d, after %s", errWrongDisk, at, after)
		}
		return nil
	}
	if err := checkDisk("the repair of the dirty zone"); err != nil {
		return err
	}
	if files.Host == primaryHost {
		known := []logfile.Position{{Log: engineLog, Offset: promised}}
		if _, _, err := e.RecoverKnown(ctx, known, false); err != nil {
			return fmt.Errorf("%w: %w", errLostLog, err)
		}
	} else {
		must(t, e.SetReplay(ctx, true))
		synctest.Wait()
	}
	if err := checkDisk("the rest of the log"); err != nil {
		return err
	}
	if at := e.Status().Applied.Offset; l.writesUpTo(at) < l.writesUpTo(promised) {
		return fmt.Errorf("%w: it was applied up to %d, want %d", errLostLog, at, promised)
	}
	return nil
}

// afterRounds returns the index of the report at the end of n rounds.
func afterRounds(reports []progress, n int) int {
	return slices.IndexFunc(reports, func(p progress) bool { return p.Rounds == n })
}

// wantInRounds demands that each round but the first has taken a path. took gets the reports at both ends of the round.
func wantInRounds(t *testing.T, reports []progress, path string, took func(before, after progress) bool) {
	t.Helper()
	for n := 1; n < reports[len(reports)-1].Rounds; n++ {
		if !took(reports[afterRounds(reports, n)], reports[afterRounds(reports, n+1)]) {
			t.Errorf("round %d has not %s", n+1, path)
		}
	}
}

func heldLog(_, after progress) bool { return after.Held }

func wroteLogDirectly(before, after progress) bool {
	return after.Usage.DirectLog > before.Usage.DirectLog
}

func wroteDiskDirectly(before, after progress) bool {
	return after.Usage.DirectDisk > before.Usage.DirectDisk
}

// wantFinding demands that checkRecovery has noticed a mutant.
func wantFinding(t *testing.T, mutant string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("mutant %q: got %v, want %q", mutant, got, want)
	}
}
