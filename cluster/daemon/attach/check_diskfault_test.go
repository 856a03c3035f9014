package attach

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/device"
	"mars/symlinktree"
)

// The message about a disk that fails permanently has a recent error, not the first one.
func TestDiskFaultIsRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		d := &Checker{Replica: &replica.Replica{Node: "a", Res: "r0", Tree: tree}}
		msgs := make(message.Set)
		for i := range 30 {
			d.ReportFault(tree.Snapshot(), msgs, device.Status{LastFault: &device.DiskFault{Err: fmt.Errorf("error %d;", i), At: time.Now()}})
			time.Sleep(time.Second)
		}
		if strings.Contains(msgs[message.KeyDisk].Text, "error 0;") {
			t.Errorf("after 30 s of other errors the message is still: %s", msgs[message.KeyDisk].Text)
		}
	})
}
