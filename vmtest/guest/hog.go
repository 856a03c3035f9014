//go:build e2e

package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// hog takes memory whenever the file meminfo shows at least leave KiB as available, and never returns any. It prints a
// line when it first finds less. With leave 0 it grows until the kernel kills it.
func hog(meminfo string, leave uint64) error {
	const step = 256 << 10
	announced := false
	for {
		available, err := availableKiB(meminfo)
		if err != nil {
			return err
		}
		if available >= leave {
			_, err := unix.Mmap(-1, 0, step, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_POPULATE)
			if err != nil {
				return err
			}
			continue
		}
		if !announced {
			fmt.Println("full")
			announced = true
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// availableKiB returns the memory that is free, or that the kernel expects to get from its caches.
func availableKiB(meminfo string) (uint64, error) {
	text, err := os.ReadFile(meminfo)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "MemAvailable:")
	var kib uint64
	_, err = fmt.Sscan(rest, &kib)
	return kib, err
}
