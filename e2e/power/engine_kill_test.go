//go:build e2e

package power

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestEngineKilled: an engine on tmpfs is killed during each of its steps, and loses nothing that it has stored. A tmpfs
// survives no power cut.
func TestEngineKilled(t *testing.T) {
	if order := os.Getenv(engineVariable); order != "" {
		beEngine(t, order)
		return
	}
	testutil.Long(t)
	t.Parallel()
	load := newEngineLoad(t)
	for _, host := range []string{primaryHost, secondaryHost} {
		t.Run(host, func(t *testing.T) {
			_, reports := load.runOnTmpfs(t, host, 0, 0)
			wantInRounds(t, reports, "kept its log in memory", heldLog)
			rnd := rig.Seeded(t)
			for steps := afterRounds(reports, 1) + 1; steps <= len(reports); steps++ {
				delay := time.Duration(rnd.IntN(500)) * time.Microsecond
				t.Run(fmt.Sprint(steps), func(t *testing.T) { load.checkKill(t, host, steps, delay) })
			}
			load.checkKillMutants(t, host, reports)
		})
	}
}

// runOnTmpfs runs an engine, and kills it with a delay after a number of reports; 0: at its end.
func (l *engineLoad) runOnTmpfs(t *testing.T, host string, steps int, delay time.Duration) (engineFiles, []progress) {
	files := filesIn(t, host, testutil.Tmpfs(t))
	reports := engineOrder{files, l}.run(t, func(_ progress, release func()) bool {
		release()
		steps--
		if steps != 0 {
			return true
		}
		time.Sleep(delay) // chooses the moment within the next step
		return false
	})
	return files, reports
}

func (l *engineLoad) checkKill(t *testing.T, host string, steps int, delay time.Duration) {
	files, reports := l.runOnTmpfs(t, host, steps, delay)
	if host == secondaryHost && !bytes.HasPrefix(rig.ReadFile(t, l.Log), rig.ReadFile(t, files.logPath())) {
		t.Error("the copy is no prefix of the log")
	}
	last := reports[len(reports)-1]
	if err := l.checkRecovery(t, files, last.Zone, last.Stored); err != nil {
		t.Errorf("killed %v after %+v: %v", delay, last, err)
	}
}

// checkKillMutants judges an engine that was killed in its last round by a later promise.
func (l *engineLoad) checkKillMutants(t *testing.T, host string, reports []progress) {
	last := reports[len(reports)-1]
	start := afterRounds(reports, last.Rounds-1)
	files, _ := l.runOnTmpfs(t, host, start+1, 0)
	wantFinding(t, "records count while only the memory has them",
		l.checkRecovery(t, files, reports[start].Zone, last.Stored), errLostLog)

	stored := slices.IndexFunc(reports, func(p progress) bool { return p.Stored == last.Stored })
	files, _ = l.runOnTmpfs(t, host, stored+1, 0)
	wantFinding(t, "the checkpoint precedes writeback", l.checkRecovery(t, files, last.Zone, last.Stored), errWrongDisk)
}
