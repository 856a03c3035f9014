// Package attach looks after the disk of a replica: whether it still has the data that this node has written, and its
// size and volumes.
package attach
