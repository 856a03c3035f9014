package cluster

import (
	"testing"

	"mars/internal/testkit/mutants"
)

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, designationMutants, switchMutants, lastCopyMutants, pitrMutants, resyncFailoverMutants, checksumMutants, siteMutants, keeperMutants, verifyMutants,
		lostBaseMutants)
}
