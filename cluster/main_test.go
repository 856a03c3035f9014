package cluster

import (
	"testing"

	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	testutil.CollectGarbageRarely()
	testutil.ExchangeKeysCheaply()
	testutil.ParallelTests(4)
	m.Run()
}
