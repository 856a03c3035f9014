package kernel

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// A target counts as a user of the disk or partition that it exports, also after the link in its path was removed.
func TestUsersFindTargets(t *testing.T) {
	dir := t.TempDir()
	namesake := filepath.Join(dir, "r2")
	if err := os.WriteFile(namesake, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	list := map[string]string{
		"sys/block/nbd0/dev": "43:0\n", "sys/block/nbd0/nbd0p1/dev": "43:1\n",
		"sys/block/nbd1/dev": "43:32\n", "sys/block/nbd1/backend": "a/r1\n",
		"sys/block/nbd2/dev": "43:64\n", "sys/block/nbd2/backend": "a/r2\n",
		"sys/block/loop3/dev": "7:3\n", "sys/block/loop3/loop/backing_file": "/run/mars/fuse/r3/r3\n",
	}
	for i, path := range []string{"/dev/nbd0p1", dir + "/r1", namesake, dir + "/r3", dir + "/2"} {
		namespace := fmt.Sprintf("sys/kernel/config/nvmet/subsystems/s/namespaces/%d/", i)
		list[namespace+"enable"] = "1\n"
		list[namespace+"device_path"] = path + "\n"
	}
	got := tree(t, list).Users([]string{"nbd0", "nbd1", "nbd2", "loop3"})
	for name, namespace := range map[string]string{"nbd0": "s/0", "nbd1": "s/1", "loop3": "s/3"} {
		want := "exported by NVMe target " + namespace
		if u := got[name]; u.String() != want || u.Count() != 1 {
			t.Errorf("%s: %q (%d), want %q", name, u, u.Count(), want)
		}
	}
	if u := got["nbd2"]; u.Count() != 0 {
		t.Errorf("a file with the name of a resource counts as its device: %s", u)
	}
}
