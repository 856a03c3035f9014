//go:build e2e

package released

import (
	"path/filepath"
	"slices"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/sys/lists"
	"mars/internal/testkit/testutil"
)

// A sample is a cluster of three nodes as a release has left it on disk, with the content that its devices had. The files
// samples_*_test.go prove with them that stored data of each release opens. They use nothing from the other files of this
// package, and only the recorder runs an old program.

// The commits of the releases at which a feature begins or ends.
const (
	release01 = "9cf02c3"
	release02 = "a87efb3"
	release03 = "f0946ea"
	release04 = "45bfaed"
	release05 = "f9df46d"
	release06 = "e04bd93"
	release07 = "ed89397"

	nextRelease = "next" // today's programs; their features get the commit when it is released
)

// sample describes one file of testdata/samples.
type sample struct {
	release  string
	killed   bool   // the daemons got SIGKILL instead of SIGTERM
	backTo   string // an earlier release that has run on the nodes afterwards; "" if none has
	features []feature
}

// name returns the name of the sample's file, directory and subtest.
func (s sample) name() string {
	switch {
	case s.backTo != "":
		return s.release + "-back-to-" + s.backTo
	case s.killed:
		return s.release + "-killed"
	}
	return s.release + "-stopped"
}

func (s sample) file() string { return filepath.Join("testdata", "samples", s.name()+".tar.zst") }

// hasSince reports whether the sample is of a release or a later one.
func (s sample) hasSince(release string) bool {
	return release != nextRelease && slices.Contains(rig.ReleasedSince(release), s.release)
}

// feature is one kind of stored state. It has a resource of its own, so that its check can run alone.
type feature struct {
	name  string // also that of its resource
	since string // the first release that stores it
	until string // the last such release; "" if it is still stored

	// The recorder calls these with the programs of the release, each for all features in turn. Any can be nil.
	record    func(*scene)
	afterBack func(*scene) // while the release sample.backTo runs
	beforeEnd func(*scene) // for a state that would pass if marsd ran on
	afterEnd  func(*scene) // when no marsd runs any more

	// beforeStart changes the unpacked sample while no marsd runs; it can be nil.
	beforeStart func(*scene)
	// check runs with today's programs.
	check func(*scene)
}

// allFeatures is what a full sample contains, as far as its release can store it. The order matters: an emergency limit
// ends all snapshots of its node, the defaults of votersFeature apply to later resources, and its check kills a node.
var allFeatures = []feature{
	eventsFeature, keysFeature, laggingFeature, handoverFeature, splitBrainFeature, unitsFeature,
	bitmapFeature, unfinishedResyncFeature, poolsFeature, unmountedPoolFeature, snapshotsFeature,
	snapshotSumsFeature, windowFeature, scrubFeature, scrubSumsFeature, checksumsFeature, backupsFeature, archiveFeature,
	lostSectorsFeature, serviceFeature, unfinishedRestoreFeature, unfinishedJoinFeature, lastWriteFeature, votersFeature,
}

// fullSample returns the sample with all that a release can store.
func fullSample(release string, killed bool) sample {
	s := sample{release: release, killed: killed}
	for _, f := range allFeatures {
		isGone := f.until != "" && release != f.until && s.hasSince(f.until)
		if s.hasSince(f.since) && !isGone {
			s.features = append(s.features, f)
		}
	}
	return s
}

// allSamples returns two full samples for each release, and those with stale state.
func allSamples() []sample {
	var list []sample
	for _, release := range rig.Released {
		list = append(list, fullSample(release, false), fullSample(release, true))
	}
	return append(list, staleSnapshotSample, staleBitmapSample, staleSumsSample)
}

var shortFeatures = []string{"snapshots", "window", "scrub-sums", "backups", "lost-sectors", "last-write"}

// TestSamples starts today's marsd on all nodes of each sample, and checks each feature. The short tier checks
// shortFeatures after a kill of the newest release, and of version 0.4, which has the old formats of snapshots and backups.
//
// With -record-samples it records the samples instead.
func TestSamples(t *testing.T) {
	for _, s := range allSamples() {
		t.Run(s.name(), func(t *testing.T) {
			if *recordSamples {
				recordSample(t, s)
				return
			}
			isShort := s.killed && (s.release == release04 || s.release == rig.PreviousRelease)
			if !isShort {
				testutil.Long(t)
			}
			t.Parallel()
			c := openSample(t, s, "")
			for _, f := range s.features {
				t.Run(f.name, func(t *testing.T) {
					if !slices.Contains(shortFeatures, f.name) {
						testutil.Long(t)
					}
					f.check(newScene(t, c, s, f))
				})
			}
		})
	}
}

// TestSamplesOfNextRelease records and checks the features that no release has stored yet, with today's programs.
func TestSamplesOfNextRelease(t *testing.T) {
	testutil.Long(t)
	features := lists.Filter(allFeatures, func(f feature) bool { return f.since == nextRelease })
	for _, killed := range []bool{false, true} {
		s := sample{release: nextRelease, killed: killed, features: features}
		t.Run(s.name(), func(t *testing.T) {
			t.Parallel()
			c := newSampleCluster(t, s)
			c.Form()
			for _, f := range features {
				f.record(newScene(t, c, s, f))
			}
			endSample(c, s)
			prepareSample(t, c, s)
			startTogether(t, c)
			for _, f := range features {
				f.check(newScene(t, c, s, f))
			}
		})
	}
}

// TestSampleFiles: each sample has a file, and each file is opened. So a new release needs its samples, and an old one
// cannot leave rig.Released unnoticed.
func TestSampleFiles(t *testing.T) {
	var want []string
	for _, s := range allSamples() {
		want = append(want, s.file())
	}
	slices.Sort(want)
	got, err := filepath.Glob(filepath.Join("testdata", "samples", "*"))
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the samples are %q, want %q: %v", got, want, err)
	}
}
