//go:build e2e

package rig

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// variantPatches returns the changes of the programs that tests need, except those of the clocks. A variable of the
// environment activates each of them, because a build for each would take a minute.
func variantPatches() ([]overlay.Patch, error) {
	mistakes, err := mutants.Patches(mutants.Product)
	return slices.Concat(fillPatches, batchPatches, memoryPatches, skipPatches, rotationPatches(), mistakes), err
}

// buildVariants builds the programs with variantPatches into dir. On a known release of Go, it patches the clocks, too.
func buildVariants(dir string) error {
	patches, err := variantPatches()
	if err != nil {
		return err
	}
	goCommand := []string{"go"}
	if tc, err := overlay.FindToolchain(); err == nil {
		goCommand, patches = tc.Go, append(patches, tc.ClockPatches()...)
	} else if !errors.Is(err, overlay.ErrUnknownRelease) {
		return err
	}
	sources, err := os.MkdirTemp(Bin, "patches")
	if err != nil {
		return err
	}
	flag, err := overlay.Write(sources, patches)
	if err != nil {
		return err
	}
	return realnode.BuildWith(goCommand, dir, []string{flag}, realnode.Marsd, realnode.Marsadm)
}

// UseVariant lets the node run the programs of buildVariants. env activates the changes. If it changes the clocks, an
// unknown release of Go skips the test.
func (n *Node) UseVariant(env ...string) {
	n.T.Helper()
	for _, entry := range env {
		if name, _, _ := strings.Cut(entry, "="); name == "MARS_CLOCK" || name == "MARS_SKIPS" {
			testutil.Toolchain(n.T)
		}
	}
	n.Bin, n.Env = VariantBin(n.T), append(n.Env, env...)
}

// AlwaysFill lets a variant write zeroes after the end of a log from its second sync on.
const AlwaysFill = "ALWAYS_FILL=1"

var fillPatches = []overlay.Patch{
	{File: "logfile/fill.go", Old: "func DefaultFill() Fill {\n",
		New: "func DefaultFill() Fill {\n	if alwaysFill { return Fill{Syncs: 1, Window: time.Hour, PerSync: 1 << 30, Ahead: 256 << 10} }\n"},
	{File: "logfile/alwaysfill.go", New: "package logfile\n\nimport \"os\"\n\nvar alwaysFill = os.Getenv(\"ALWAYS_FILL\") != \"\"\n"},
}

// AlwaysBatch lets a variant take each disk for fast, so that writeback forms batches also on a busy machine.
const AlwaysBatch = "ALWAYS_BATCH=1"

var batchPatches = []overlay.Patch{
	{File: "device/internal/writeback/batch.go", Old: "s.streak.Load() >= fastStreak", New: "alwaysBatch || s.streak.Load() >= fastStreak"},
	{File: "device/internal/writeback/alwaysbatch.go",
		New: "package writeback\n\nimport \"os\"\n\nvar alwaysBatch = os.Getenv(\"ALWAYS_BATCH\") != \"\"\n"},
}

// LiveMemory lets a variant free its garbage and its pooled buffers before it reports the metrics of its heap.
const LiveMemory = "LIVE_MEMORY=1"

var memoryPatches = []overlay.Patch{
	{File: "cmd/internal/web/metrics.go", Old: "collectors.NewGoCollector()", New: "liveMemory{collectors.NewGoCollector()}"},
	{File: "cmd/internal/web/livememory.go", New: `package web

import ("os"; "runtime"; "runtime/debug"; "github.com/prometheus/client_golang/prometheus")

type liveMemory struct{ prometheus.Collector }

func (l liveMemory) Collect(to chan<- prometheus.Metric) {
	if os.Getenv("LIVE_MEMORY") != "" { runtime.GC(); debug.FreeOSMemory() }
	l.Collector.Collect(to)
}
`},
}

// WatchedSkips lets a variant count the skips of a calendar as time in which marsd has run and nothing has changed.
const WatchedSkips = "WATCHED_SKIPS=1"

var skipPatches = []overlay.Patch{
	{File: "cluster/status/trend/risk.go", Old: "const longestPause", New: "var longestPause"},
	{File: "cluster/status/trend/watchedskips.go",
		New: "package trend\n\nimport \"os\"\n\nfunc init() { if os.Getenv(\"WATCHED_SKIPS\") != \"\" { longestPause = 1 << 62 } }\n"},
}

// SetClock sets the error of a node's clock. The node must run a variant with MARS_CLOCK.
func (n *Node) SetClock(off time.Duration) {
	n.T.Helper()
	if err := os.WriteFile(n.Path("clock"), fmt.Appendf(nil, "%d\n", int64(off.Seconds())), 0o600); err != nil {
		n.T.Fatal(err)
	}
}

// RecordSectors is the maximum size of a log record. A longer request without an answer can be stored in part.
const RecordSectors = 63

// rotationPatches adds the kills.
func rotationPatches() []overlay.Patch {
	return []overlay.Patch{
		{File: "logfile/killat.go", New: `package logfile

import (
	"os"
	"syscall"
)

func KillAt(step string) {
	if os.Getenv("KILL_AT") == step {
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}
`},
		{File: "logfile/fill.go", Old: "	running := f.running\n	f.mu.Unlock()\n", New: "	running := f.running\n	f.mu.Unlock()\n	if cut { KillAt(\"truncated\") }\n"},
		{File: "device/internal/logging/rotate.go", Old: "	if _, err := old.Finish(); err", New: "	logfile.KillAt(\"zeroes ahead\")\n	if _, err := old.Finish(); err"},
		{File: "device/internal/logging/rotate.go", Old: "	ref, err := l.create(name)\n	if err != nil {\n		return fmt.Errorf(\"%s: %w\", op, err)\n	}\n	l.mu.Lock()\n",
			New: "	logfile.KillAt(\"finished\")\n	ref, err := l.create(name)\n	if err != nil {\n		return fmt.Errorf(\"%s: %w\", op, err)\n	}\n	logfile.KillAt(\"created\")\n	l.mu.Lock()\n"},
		{File: "device/internal/logging/rotate.go", Old: "	err = old.Close() // everything", New: `	logfile.KillAt("switched")
	for os.Getenv("KILL_AT") == "written" {
		if logio.WriterOf(ref).End() > 0 {
			logfile.KillAt("written")
		}
	}
	err = old.Close() // everything`},
		{File: "device/internal/logging/rotate.go", Old: "	\"fmt\"\n", New: "	\"fmt\"\n	\"os\"\n"},
	}
}
