// Package snapshots keeps the snapshots of this node within the space that replication leaves to them.
package snapshots
