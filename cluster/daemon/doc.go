// Package daemon has the parts of marsd that serve the node as a whole: its data port, its status links, the watch on
// its root directory, and the monitor of its free space. Package worker runs a resource. The other packages below this
// one are the parts of a worker, or connect the nodes.
package daemon
