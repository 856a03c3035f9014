package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

// marsd warns of each cgroup that can stop it, and names the file. Large limits and those of other cgroups do not count.
func TestCheckCgroups(t *testing.T) {
	const (
		service  = "0::/system.slice/marsd.service\n"
		version1 = "5:cpu,cpuacct:/other\n4:memory:/docker/1f\n0::/\n"
		small    = "134217728\n"
		enough   = "1073741824\n"
	)
	for _, c := range []struct {
		name, cgroups, file, value string
		warns                      bool
	}{
		{"no cgroups", "", "memory.max", small, false},
		{"no limit", service, "system.slice/marsd.service/memory.max", "max\n", false},
		{"own limit", service, "system.slice/marsd.service/memory.max", small, true},
		{"limit of the slice", service, "system.slice/memory.max", small, true},
		{"limit of another unit", service, "system.slice/db.service/memory.max", small, false},
		{"limit of all pods", "0::/kubepods/pod1/cri:1f\n", "kubepods/memory.max", enough, false},
		{"limit of the container", "0::/kubepods/pod1/cri:1f\n", "kubepods/pod1/cri:1f/memory.max", small, true},
		{"cgroup namespace", "0::/\n", "memory.max", small, true},
		{"no throttle", service, "system.slice/memory.high", "max\n", false},
		{"throttle", service, "system.slice/memory.high", enough, true},
		{"version 1", version1, "memory/docker/1f/memory.limit_in_bytes", small, true},
		{"version 1 in a container", version1, "memory/memory.limit_in_bytes", small, true},
		{"version 1 without a limit", version1, "memory/memory.limit_in_bytes", "9223372036854771712\n", false},
		{"version 1, path of another controller", version1, "memory/other/memory.limit_in_bytes", small, false},
	} {
		file := "sys/fs/cgroup/" + c.file
		err := checkCgroups(fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.cgroups)}, file: {Data: []byte(c.value)}})
		if (err != nil) != c.warns {
			t.Errorf("%s: got %v, want a warning: %v", c.name, err, c.warns)
		}
		if err != nil && !strings.Contains(err.Error(), "/"+file) {
			t.Errorf("%s: %q does not name /%s", c.name, err, file)
		}
	}
}
