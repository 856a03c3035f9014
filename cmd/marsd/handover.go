package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// handoverEnv has the number of the file descriptor from which marsd reads the handover of its predecessor. The
// predecessor was the same process before exec.
const handoverEnv = "MARSD_HANDOVER"

// handover lists the open file descriptors that marsd passes to its successor in an upgrade, so that clients and block
// devices stay connected. Devices have the names of their exports: db, db.wal, db@snap or db.wal@snap.
type handover struct {
	Listeners map[string]int            // by network and address
	Devices   map[string][]deviceSocket // the connections of the kernel's NBD driver
	Exports   map[string][]exportPart   `json:",omitempty"` // the other parts of devices
	Snapshots map[string][]exportPart   `json:",omitempty"` // all parts of the devices of snapshots
}

// parts returns Exports and Snapshots together.
func (h *handover) parts() map[string][]exportPart {
	all := make(map[string][]exportPart)
	maps.Copy(all, h.Exports)
	maps.Copy(all, h.Snapshots)
	return all
}

// exportPart is a part of a device; see nbd.Handed.
type exportPart struct {
	deviceSocket // FD is 0 if the part has no socket
	Kind, State  string
}

// deviceSocket is a connection to the NBD driver of the kernel.
type deviceSocket struct {
	FD       int
	Received []byte `json:",omitempty"` // beginning of the next request
}

// parseHandover decodes a handover. It refuses invalid or repeated descriptors, and names that are no file names. The
// node closes the devices that it does not know.
func parseHandover(b []byte) (h handover, err error) {
	if err := json.Unmarshal(b, &h); err != nil {
		return h, err
	}
	used := make(map[int]bool)
	checkFD := func(fd int) {
		if fd < 3 || used[fd] {
			err = errors.Join(err, fmt.Errorf("descriptor %d is invalid or repeated", fd))
		}
		used[fd] = true
	}
	checkName := func(name string) {
		if !filepath.IsLocal(name) || strings.Contains(name, "/") {
			err = errors.Join(err, fmt.Errorf("%q is not the name of a device", name))
		}
	}
	for _, fd := range h.Listeners {
		checkFD(fd)
	}
	for name, list := range h.Devices {
		checkName(name)
		for _, s := range list {
			checkFD(s.FD)
		}
	}
	for name, list := range h.parts() {
		checkName(name)
		for _, p := range list {
			if p.FD != 0 {
				checkFD(p.FD)
			}
		}
	}
	return h, err
}

// closeInherited closes the descriptors of an unusable handover. Otherwise its ports would stay in use, and its clients
// would wait for ever. Only inherited descriptors lack the flag close-on-exec.
func closeInherited() {
	entries, _ := os.ReadDir("/proc/self/fd")
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name())
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); fd > 2 && err == nil && flags&unix.FD_CLOEXEC == 0 {
			unix.Close(fd)
		}
	}
}
