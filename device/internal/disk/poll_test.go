package disk

import (
	"testing"
	"testing/synctest"
)

func TestPollerFollowsSpeedOfDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reads = 10_000
		var p poller
		slow, fast := 0, 0
		for range reads {
			p.await(func() bool { slow++; return false })
		}
		for range reads {
			p.await(func() bool { fast++; return true })
		}
		if slow /= maxPolls; slow > reads/100 || fast < reads-maxPollSkip {
			t.Errorf("of %d reads, %d poll a slow disk, and then %d a fast one", reads, slow, fast)
		}
	})
}
