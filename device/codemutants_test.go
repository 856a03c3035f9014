package device

import (
	"testing"

	"mars/internal/testkit/mutants"
)

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, barrierMutants, checksumMutants, closeLogMutants, confirmMutants, syncWhileReplayingMutants, inPlaceMutants, lineageMutants, readRepairMutants)
}
