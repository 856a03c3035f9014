// Package desired describes a cluster by its voters, its defaults and the settings of its resources, and reads that from
// the tree.
//
// # Guarantees
//
// Equal settings have equal texts. Each row of package setting has a key, or a reason in the tests why it has none.
//
// # Non-guarantees
//
// A description has no roles, no nodes of replicas, and no settings of one node or replica.
package desired
