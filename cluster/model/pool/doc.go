// Package pool has the pure parts of pools: their settings, the names of their disks, what the tree says about them,
// the count of copies, and the choice of nodes for replicas. Package poolstore makes the disks, and package agent
// carries out the requests.
package pool
