package mutants

import "slices"

// Product has the mistakes that show only in whole clusters. The simulation and the tests with real programs each build
// them all at once, and activate one with Select. The names have no spaces.
var Product = slices.Concat(replicationMutants, preResyncSnapshotMutants, handoverMutants, ageMutants, autoMutants,
	absenceMutants, crowdMutants, identityMutants, serviceMutants, policyMutants, sectorMutants, StoredData)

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
