package machine

import (
	"os"
	"syscall"
)

// SameFile reports whether two paths name the same file or block device.
func SameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, yerr := os.Stat(b)
	if err != nil || yerr != nil {
		return false
	}
	s, ok := x.Sys().(*syscall.Stat_t)
	u, uok := y.Sys().(*syscall.Stat_t)
	return os.SameFile(x, y) || ok && uok && x.Mode()&y.Mode()&os.ModeDevice != 0 && s.Rdev == u.Rdev
}
