package mutants

import (
	"slices"

	"mars/internal/testkit/overlay"
)

// Product has the mistakes that show only in whole clusters. The simulation and the tests with real programs each build
// them all at once, and activate one with Select. The names have no spaces.
var Product = slices.Concat(replicationMutants, preResyncSnapshotMutants, handoverMutants, ageMutants, autoMutants,
	absenceMutants, crowdMutants, identityMutants, serviceMutants, policyMutants, sectorMutants, lossMutants,
	alarmMutants, StoredData)

// WriteExact returns the flag that builds the exact simulation. That build always has the mutants of Product, so the tests
// with and without them share it. The flag names files in dir.
func WriteExact(tc overlay.Toolchain, dir string) (flag string, err error) {
	patches, err := Patches(Product)
	if err != nil {
		return "", err
	}
	return tc.WriteExact(dir, patches)
}

// Select returns the entry of the environment that activates a mutant of Product.
func Select(name string) string {
	if !Has(Product, name) {
		panic("no mutant " + name)
	}
	return selector + "=" + name
}

// Has reports whether a list has a mutant with the name.
func Has(list []Mutant, name string) bool {
	return slices.ContainsFunc(list, func(m Mutant) bool { return m.Name == name })
}
