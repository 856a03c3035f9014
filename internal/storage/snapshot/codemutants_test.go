package snapshot

import (
	"testing"

	"mars/internal/testkit/mutants"
)

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, flippedMutants, modelMutants, pitrModelMutants)
}
