package cluster

import (
	"mars/cluster/model/space"
	"mars/logfile"
	"mars/symlinktree"
)

const mib = 1 << 20

// eightEach returns reserves of 8 MiB for each level.
func eightEach() (r space.Reserves) {
	for i := range r {
		r[i] = space.Amount{Bytes: 8 * mib}
	}
	return r
}

func log(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }

func version(seq int, origin string, pos int64, prev string) string {
	return symlinktree.NewVersion(seq, origin, pos, prev).String()
}
