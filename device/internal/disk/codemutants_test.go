package disk

import (
	"testing"

	"mars/internal/testkit/mutants"
)

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, batchMutants, cachedReadMutants, coldReadMutants, emptyMutants)
}
