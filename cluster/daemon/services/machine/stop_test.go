package machine

import (
	"context"
	"testing"
	"time"

	"mars/cluster/plan"
	"mars/internal/testkit/testutil"
)

func TestStopOfFailedServiceHasDeadline(t *testing.T) {
	b := newBench(t)
	b.start()
	b.expectCalls("mount, start a, start b")
	b.must(b.StopUnits(t.Context(), plan.StopBounded))
	b.expectCalls("stop b, stop a")

	b.start()
	b.expectCalls("mount, start a, start b")
	b.host.stopDeadline = 50 * time.Millisecond
	b.write("b.service.hangs", "")
	b.must(b.StopUnits(t.Context(), plan.StopBounded))
	b.expectCalls("kill b, stop b, kill a, stop a")
}

func TestStopCommandAfterKillIsKilled(t *testing.T) {
	b := newBench(t)
	b.start()
	b.host.killInterval = 500 * time.Millisecond
	b.write("b.service.hangs-again", "")
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Extended(30*time.Second))
	defer cancel()
	b.must(b.StopUnits(ctx, plan.StopFencing))
}

func TestFailedUnitGetsStopJob(t *testing.T) {
	b := newBench(t)
	b.start()
	b.write("a.service", "failed\n")
	b.must(b.Stop(t.Context(), false))
	b.expectCalls("mount, start a, start b, stop b, stop a, unmount")
}
