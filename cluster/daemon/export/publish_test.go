package export

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/replica"
	"mars/device/kernel"
	"mars/internal/format/schema"
)

type tenMinutes struct{ BlockDevices }

func (tenMinutes) Timeouts() (request, dead time.Duration) { return 0, 10 * time.Minute }

func TestPausedSince(t *testing.T) {
	d := New(&replica.Replica{Node: "a", Res: "r0"}, Config{Block: tenMinutes{}, Left: -1})
	got := d.pausedSince(0, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	if !strings.Contains(got, "since 2026-01-02T03:04:05Z") || !strings.Contains(got, "errors from 2026-01-02T03:14:05Z") {
		t.Errorf("the start of the pause or the time of the first errors is missing: %s", got)
	}
}

// Package kernel writes the two fixed phrases of the link device-users, and the schema reads them.
func TestFixedPhrasesOfUsers(t *testing.T) {
	if swap := usersText(kernel.Users{Swap: true}); !schema.HasSwap(swap) || schema.OnlyKernelWrites(swap) {
		t.Errorf("%q is not read as a swap area", swap)
	}
	if schema.HasSwap(kernel.StillWrites) || !schema.OnlyKernelWrites(kernel.StillWrites) {
		t.Errorf("%q is not read as writes of the kernel", kernel.StillWrites)
	}
}
