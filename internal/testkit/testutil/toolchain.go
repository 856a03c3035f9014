package testutil

import (
	"errors"
	"testing"

	"mars/internal/testkit/overlay"
)

// Toolchain returns the toolchain for a build that patches the standard library. It skips the test on an unknown release
// of Go.
func Toolchain(t testing.TB) overlay.Toolchain {
	t.Helper()
	tc, err := overlay.FindToolchain()
	if errors.Is(err, overlay.ErrUnknownRelease) {
		Skip(t, err.Error())
	}
	if err != nil {
		t.Fatal(err)
	}
	return tc
}
