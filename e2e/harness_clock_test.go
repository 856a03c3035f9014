package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/testkit/overlay"
)

// clockPatches give marsd and marsadm a wall clock that is wrong by the number of seconds in the file $MARS_CLOCK. The
// file can change while they run.
func clockPatches() ([]overlay.Patch, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, err
	}
	goTime := filepath.Join(strings.TrimSpace(string(root)), "src/time/time.go")
	const now = "	sec, nsec, mono := runtimeNow()\n	if mono == 0 {\n		return Time{uint64(nsec), sec + unixToInternal, Local}\n"
	const follow = `package main

import ("os"; "strconv"; "strings"; "time")

func init() {
	if os.Getenv("MARS_CLOCK") == "" { return }
	set := func() {
		b, _ := os.ReadFile(os.Getenv("MARS_CLOCK"))
		n, _ := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
		time.Off.Store(n)
	}
	set()
	go func() { for { time.Sleep(50*time.Millisecond); set() } }()
}
`
	return []overlay.Patch{
		{File: goTime, Old: now, New: strings.Replace(now, "runtimeNow()\n", "runtimeNow()\n	sec += Off.Load()\n", 1)},
		{File: filepath.Join(filepath.Dir(goTime), "off.go"), New: "package time\n\nimport \"sync/atomic\"\n\n// Off is added to the wall clock.\nvar Off atomic.Int64\n"},
		{File: "cmd/marsd/clock.go", New: follow},
		{File: "cmd/marsadm/clock.go", New: follow},
	}, nil
}

// setClock sets the error of a node's clock. The node must run a variant with MARS_CLOCK.
func (n *Node) setClock(off time.Duration) {
	n.t.Helper()
	if err := os.WriteFile(n.Path("clock"), fmt.Appendf(nil, "%d\n", int64(off.Seconds())), 0o600); err != nil {
		n.t.Fatal(err)
	}
}
