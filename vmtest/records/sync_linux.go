//go:build e2e

package records

import "syscall"

// Fdatasync makes what was written durable.
func (f OSFile) Fdatasync() error { return syscall.Fdatasync(int(f.Fd())) }
