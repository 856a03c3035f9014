//go:build e2e

package released

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// catch is the check of a sample that notices a mutant.
type catch struct {
	mutant  string
	sample  sample
	feature string
	says    string // a part of the first failure; so a timeout on a busy machine does not count
}

// catches has at least one entry for each of mutants.StoredData.
var catches = []catch{
	{"history-needs-lineage", fullSample(release01, true), "split-brain", "reports no split brain"},
	{"first-key-not-pinned", fullSample(release02, false), "keys", "has pinned no key"},
	{"deltas-are-lists", fullSample(release04, true), "snapshots", "has lost the snapshot"},
	{"old-catalog-refused", fullSample(release04, false), "window", "has lost the snapshot"},
	{"catalog-needs-checksum", fullSample(release03, false), "snapshots", "has lost the snapshot"},
	{"withheld-images-lost", fullSample(release06, true), "lost-sectors", "as a full backup"},
	{"incomplete-disk-unconfirmed", fullSample(release07, false), "lost-sectors", "unconfirmed"},
	{"old-switches-stay-off", fullSample(release05, true), "half-resync", "stays off"},
	{"old-join-stays-unfinished", fullSample(release03, true), "half-join", "leaves the disk closed"},
	{"restore-marker-ignored", fullSample(release04, false), "half-restore", "exists already"},
	{"incomplete-device-stays", fullSample(release04, true), "half-restore", "serves the incomplete restore"},
	{"upgrade-begins-era", fullSample(release07, true), "scrub-sums", `compared with "intact"`},
	{"upgrade-begins-era", fullSample(release06, false), "snapshot-sums", "do not notice a flipped bit"},
	{"scrub-era-ignored", staleSumsSample, "scrub-sums", "exit code 0"},
	{"snapshot-era-ignored", staleSumsSample, "snapshot-sums", "rejects an intact block"},
	{"stale-snapshots-kept", staleSnapshotSample, "snapshot", "serves the stale snapshot"},
	{"stale-bitmap-trusted", staleBitmapSample, "bitmap", "the disk of hostb"},
	{"first-object-format-refused", fullSample(release05, false), "archive", "has the format 1"},
	{"target-needs-identity", fullSample(release04, false), "backups", "has no archive"},
	{"old-backup-status-lost", fullSample(release04, true), "backups", "has forgotten its backup"},
	{"member-needs-id", fullSample(release01, false), "last-write", "has ended its membership"},
	{"record-needs-images", fullSample(release06, false), "scrub-sums", "takes its disk for edited"},
	{"present-units-refused", fullSample(release02, true), "units", "allows the units"},
	{"old-pool-is-new", fullSample(release03, true), "unmounted", "below the mount point"},
}

// TestSampleMutants removes one reader of stored data at a time. A check of a sample has to fail for the expected reason.
func TestSampleMutants(t *testing.T) {
	testutil.Long(t)
	for _, m := range mutants.StoredData {
		if !slices.ContainsFunc(catches, func(c catch) bool { return c.mutant == m.Name }) {
			t.Errorf("no check is meant to notice %s", m.Name)
		}
	}
	rig.VariantBin(t) // the build takes minutes, during which no subtest should hold the directory of a sample
	for _, c := range catches {
		t.Run(c.mutant+"/"+c.feature, func(t *testing.T) {
			t.Parallel()
			cluster := openSample(t, c.sample, c.mutant)
			at := slices.IndexFunc(c.sample.features, func(f feature) bool { return f.name == c.feature })
			f := c.sample.features[at]
			failure := firstFailure(t, func(t testing.TB) { f.check(newScene(t, cluster, c.sample, f)) })
			if !strings.Contains(failure, c.says) {
				t.Fatalf("the first failure is %q, want one with %q", failure, c.says)
			}
			t.Logf("caught: %s", failure)
		})
	}
}

// firstFailure runs a check up to its first failure, and returns the text of that; "" if the check passes.
func firstFailure(t *testing.T, check func(testing.TB)) string {
	probe := &failureProbe{TB: t}
	var running sync.WaitGroup
	running.Go(func() { check(probe) })
	running.Wait()
	return probe.text
}

// failureProbe notes a failure and ends the goroutine, instead of failing the test.
type failureProbe struct {
	testing.TB
	text string
}

func (p *failureProbe) end(text string) {
	p.text = text
	runtime.Goexit()
}

func (p *failureProbe) Error(args ...any)                 { p.end(fmt.Sprint(args...)) }
func (p *failureProbe) Fatal(args ...any)                 { p.end(fmt.Sprint(args...)) }
func (p *failureProbe) Errorf(format string, args ...any) { p.end(fmt.Sprintf(format, args...)) }
func (p *failureProbe) Fatalf(format string, args ...any) { p.end(fmt.Sprintf(format, args...)) }
