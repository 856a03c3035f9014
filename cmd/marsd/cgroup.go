package main

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// leastMemoryLimit is the smallest limit of a cgroup that marsd accepts without a warning, in bytes. With the default
// settings it holds the buffers of the clients and the index of a busy resource, and the same amount of garbage.
const leastMemoryLimit = 1 << 30

// checkCgroups returns an error if a memory limit of this process can stop its devices. root is the directory "/".
// A large hard limit, such as that of all pods of a Kubernetes node, acts like the memory of a machine.
func checkCgroups(root fs.FS) error {
	for _, dir := range memoryCgroups(root) {
		high := path.Join(dir, "memory.high")
		if _, limited := readLimit(root, high); limited {
			return fmt.Errorf("/%s is set, and above it the kernel throttles marsd; remove that limit", high)
		}
		for _, name := range []string{"memory.max", "memory.limit_in_bytes"} {
			file := path.Join(dir, name)
			limit, limited := readLimit(root, file)
			if limited && limit < leastMemoryLimit {
				return fmt.Errorf("/%s is %d MiB; remove that limit, or allow at least %d MiB", file, limit>>20, leastMemoryLimit>>20)
			}
		}
	}
	return nil
}

// memoryCgroups returns the directories of the cgroups of this process and of all cgroups above them, for version 1 and
// 2.
func memoryCgroups(root fs.FS) []string {
	text, _ := fs.ReadFile(root, "proc/self/cgroup") // a kernel without cgroups has no limits
	var dirs []string
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		isVersion2 := controllers == ""
		if !isVersion2 && !slices.Contains(strings.Split(controllers, ","), "memory") {
			continue
		}
		mount := path.Join("sys/fs/cgroup", controllers)
		for group = path.Join("/", group); group != "/"; group = path.Dir(group) {
			dirs = append(dirs, mount+group)
		}
		dirs = append(dirs, mount) // a container sees its own cgroup there
	}
	return dirs
}

// readLimit returns the bytes in a file of a cgroup. limited is false if the file is missing or says "max".
func readLimit(root fs.FS, file string) (limit uint64, limited bool) {
	text, err := fs.ReadFile(root, file)
	if err != nil {
		return 0, false
	}
	limit, err = strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return limit, err == nil
}
