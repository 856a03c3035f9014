package cluster

import (
	"testing"

	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	testutil.CollectGarbageRarely()
	testutil.ParallelTests(4)
	m.Run()
}
