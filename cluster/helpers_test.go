package cluster

import (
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
