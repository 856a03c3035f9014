package device

import (
	"testing"

	"mars/internal/testkit/mutants"
)

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, barrierMutants, closeLogMutants, confirmMutants, syncWhileReplayingMutants, inPlaceMutants, lineageMutants, readRepairMutants)
}
