// Package linux has small wrappers of what the kernel offers in /proc, in /sys and by system calls. They know nothing
// of MARS.
package linux
