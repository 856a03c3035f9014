package attach

import (
	"fmt"
	"time"

	"mars/cluster/model/message"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// diskFault is the last I/O error of the disk. It stays published until the administrator has confirmed it, or the node
// is a member with another disk. A sector that could not be read once deserves a warning even if everything works.
type diskFault struct {
	msg          message.Message   // zero: none
	at           symlinktree.Stamp // of the last error
	since        time.Time         // when msg was set
	lastReported *device.DiskFault // last one that the engine has reported
}

// faultInterval is the shortest time between two changes of the text, because each is sent to all nodes.
const faultInterval = 10 * time.Second

// ReportFault adds the last I/O error of the disk to the messages of a round.
func (d *Checker) ReportFault(s *symlinktree.Snapshot, msgs message.Set, st device.Status) {
	f, node := &d.fault, d.Node
	if last := st.LastFault; last != nil && last != f.lastReported {
		f.lastReported = last
		if f.msg.Text == "" || time.Since(f.since) > faultInterval {
			f.since = time.Now()
			f.msg.Reason = message.OfDisk(last.Err).With(message.Cause, fmt.Sprint(last.Err))
			f.msg.Text = fmt.Sprintf("disk of %s on %s: %v; marsadm clear-disk-error %s hides this", d.Res, node, last.Err, d.Res)
		}
		f.at = d.Tree.Clock().Now()
	}
	for _, changed := range []symlinktree.Stamp{schema.DiskErrorSeen.Of(d.Res, node).Read(s).Stamp,
		schema.Disk.Of(d.Res, node).Read(s).Stamp} {
		if changed > f.at && f.msg.Text != "" {
			f.msg = message.Message{}
			if eng := d.Engine(); eng != nil {
				eng.ForgetReadErrors()
			}
		}
	}
	if f.msg.Text != "" {
		msgs[message.KeyDisk] = f.msg
	}
}
