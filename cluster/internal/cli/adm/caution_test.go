package adm

import (
	"os"
	"strings"
	"testing"
)

// Before a probable mistake a person is asked, and no changes nothing. A script is warned, and goes on.
func TestCautions(t *testing.T) {
	const (
		xfs   = "XFSB\x00\x00\x10\x00\x00\x00\x00\x00\x00\x00\x40\x00" // of 64 MiB
		qcow2 = "QFI\xfb"
		pool  = "actual-hosta/buildtag -> b\n" + `actual-hosta/pool-fast -> {"build":"b"}`
		third = "ips/ip-hostc -> 10.9.0.3"
	)
	for _, c := range []struct{ node, links, disk, command, warning string }{
		{"hostc", third, xfs, "join-resource r0 $DIR/new", "has an XFS file system"},
		{"hostc", third, "", "join-resource r0 $DIR/new", ""},
		{"hosta", "", qcow2, "create-resource r1 $DIR/new", "is a qcow2 image"},
		{"hosta", "", xfs, "create-resource r1 $DIR/new r1 32M", "cuts its end off"},
		{"hosta", "", xfs, "create-resource r1 $DIR/new", ""},
		{"hostb", pool, "", "create-resource r1 64M", "without --size"},
		{"hostb", "", "", "create-resource r1 64M", ""},
		{"hostb", "", "", "invalidate all", "has no known fault"},
		{"hostb", "resource-r0/syncstatus-hostb -> 4096", "", "invalidate all", ""},
		{"hostb", "", "", "invalidate r0", ""},
	} {
		for _, answer := range []string{"no", "yes", "script"} {
			t.Run(c.command+" "+answer, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, c.node)
				r.use("pair")
				r.put(c.links + "\nresource-r0/actual-hostb/is-replaying -> 0")
				must(t, os.WriteFile(r.dir+"/new", []byte(c.disk), 0o600))
				must(t, os.Truncate(r.dir+"/new", 64<<20))
				r.startDaemon("resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/is-attached=0")
				r.settle()
				r.env.Person, r.env.Stdin = answer != "script", strings.NewReader(answer+"\n")
				before := r.state()
				res := r.run(strings.Fields(c.command)...)
				asked := strings.Contains(res.err, "[y/N]")
				if !strings.Contains(res.err, c.warning) || asked != (c.warning != "" && r.env.Person) {
					t.Errorf("want the warning %q: %+v", c.warning, res)
				}
				stops, changed := asked && answer == "no", changes(before, r.state())
				if stops == strings.Contains(changed, "resource-") || (!stops && res.code != ExitDone) {
					t.Errorf("%+v has changed:\n%s", res, changed)
				}
			})
		}
	}
}
