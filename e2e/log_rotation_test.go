package e2e

import (
	"fmt"
	"os"
	"path/filepath"

	"mars/logfile"
)

// numbers returns the numbers of the logs in a node's directory.
func numbers(n *Node) map[int]bool {
	list := map[int]bool{}
	for _, f := range copies(n, "") {
		name, err := logfile.ParseName(filepath.Base(f))
		if st, serr := os.Lstat(f); err == nil && serr == nil && st.Mode().IsRegular() {
			list[name.Seq] = true
		}
	}
	return list
}

func highest(m map[int]bool) (top int) {
	for k := range m {
		top = max(top, k)
	}
	return top
}

func exists(path string) bool { _, err := os.Lstat(path); return err == nil }

func nineDigits(seq int) string { return fmt.Sprintf("%09d", seq) }
