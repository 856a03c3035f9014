package cluster

import (
	"mars/cluster/internal/daemon/replica"
	"mars/cluster/local"
	"mars/logfile"
	"mars/symlinktree"
)

const mib = 1 << 20

// eightEach returns reserves of 8 MiB for each level.
func eightEach() (r Reserves) {
	for i := range r {
		r[i] = Amount{Bytes: 8 * mib}
	}
	return r
}

func log(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }

func version(seq int, origin string, pos int64, prev string) string {
	return symlinktree.NewVersion(seq, origin, pos, prev).String()
}

// bareResource returns r0 on a, without a node.
func bareResource(tree *symlinktree.Tree) resource {
	return resource{Local: &replica.Local{Replica: &local.Replica{Node: "a", Res: "r0", Tree: tree}}}
}
