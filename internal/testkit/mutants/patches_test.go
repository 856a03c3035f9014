package mutants

import (
	"errors"
	"strings"
	"testing"

	"mars/internal/testkit/overlay"
)

func TestProductFitsSources(t *testing.T) {
	patches, err := Patches(Product)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := overlay.Write(t.TempDir(), patches); err != nil {
		t.Fatal(err)
	}
}

// A mutant whose place is gone, or not unique, must not turn into one that changes nothing.
func TestOutdatedMutantIsRefused(t *testing.T) {
	for _, edit := range []Edit{
		{In: "mutants.gone", New: "return"},
		{In: "gone.Select", New: "return"},
		{In: "mutants.Select", Old: "a text that it lacks"},
		{In: "mutants.Select", Old: "name"},
	} {
		_, err := Patches([]Mutant{{Name: "outdated", Edit: edit}})
		if !errors.Is(err, overlay.ErrNoMatch) || !strings.Contains(err.Error(), edit.In) {
			t.Errorf("%+v: %v", edit, err)
		}
	}
}
