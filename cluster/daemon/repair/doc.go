// Package repair gets data that this node cannot read from other members, and keeps track of the blocks that no member
// could supply.
package repair
