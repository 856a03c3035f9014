package cluster

import (
	"testing"

	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	testutil.ParallelTests(4)
	m.Run()
}
