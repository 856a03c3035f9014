package cluster

import "mars/cluster/daemon/export"

// HandOver makes Run end for a successor: all devices stay, and Run returns with their sockets open. Call it before the
// context is cancelled. Handed returns the sockets afterwards.
func (n *Node) HandOver() { n.leftovers.HandOver() }

// HandsOver reports whether HandOver was called.
func (n *Node) HandsOver() bool { return n.leftovers.HandsOver() }

// Handed returns the parts of the devices that Run has left open. The next marsd gets them as Config.Inherited.
func (n *Node) Handed() export.Handed { return n.leftovers.Handed() }
