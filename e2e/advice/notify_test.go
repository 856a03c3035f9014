//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdviceNotifyFailing: the program of a destination is missing.
func TestAdviceNotifyFailing(t *testing.T) {
	program := rig.WorkDir(t) + "/page-me"
	c, a, _ := advisedPair(t, 4*rig.MiB, "--notify", program)
	a.WaitFor("notify-test fails", func() bool {
		_, errs, _ := a.Try("notify-test")
		return strings.Contains(errs, "cannot be started")
	})
	showsProblem(a, "notify-failing")

	rig.WriteFile(t, program, 0o700, "#!/bin/sh\n") // the effect asks for the repair first
	operator.Follow(a, "notify-failing")
	operator.IsFine(c)
}
