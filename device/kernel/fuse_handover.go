package kernel

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"time"

	"mars/device/nbd"
	"mars/internal/format/nbdproto"
)

// handedFuse describes a device of Fuse for the next marsd, which runs in the same process: nbdfuse stays its child.
type handedFuse struct {
	Dir       string // Fuse.dir
	Link      string
	Loop      string
	Seq       string // diskseq of Loop
	PID       int
	BlockSize int64
}

// HandOver stops managing the device and describes it for Spec.Inherited; nil if it does not exist at present. The
// connections of nbdfuse have to be handed over, too.
func (d *FuseDevice) HandOver(context.Context) []nbd.Handed {
	d.stop()
	<-d.done
	d.mu.Lock()
	defer d.mu.Unlock()
	seq, made := d.f.made.Load(d.loop)
	if !made {
		return nil
	}
	state, _ := json.Marshal(handedFuse{d.f.dir, d.f.link(d.spec.Resource), d.loop, seq.(string), d.pid, d.state.BlockSize})
	return []nbd.Handed{{Kind: nbdproto.HandedFuse, State: string(state)}}
}

// adopt returns the object of the device in Spec.Inherited; nil if there is no such device. After a reload a device is
// attached twice: first to watch its users, and again when its export is open.
func (f *Fuse) adopt(spec Spec) *FuseDevice {
	i := slices.IndexFunc(spec.Inherited, func(h nbd.Handed) bool { return h.Kind == nbdproto.HandedFuse })
	if i < 0 {
		return nil
	}
	var h handedFuse
	if err := json.Unmarshal([]byte(spec.Inherited[i].State), &h); err != nil || h.PID <= 0 {
		f.cfg.Log.Warn("cannot take over the block device of an earlier marsd", keyResource, spec.Resource, keyErr, err)
		return nil
	}
	if d := f.devices.get(h.Loop); d != nil && d.PID() == h.PID {
		return d
	}
	return f.deviceOf(spec.Resource, h)
}

// deviceOf creates the object for a device of an earlier marsd.
func (f *Fuse) deviceOf(resource string, h handedFuse) *FuseDevice {
	f.made.Store(h.Loop, h.Seq)
	f.adopted.Store(resource, true)
	link := f.link(resource)
	if h.Link != link {
		os.Remove(h.Link) // --dev-dir has changed
	}
	former := *f
	former.dir = h.Dir // a mount point in use cannot move to another --nbd-dir
	d := former.newDevice(resource)
	d.loop = h.Loop
	d.pid = h.PID
	d.ended = watchProcess(h.PID)
	d.state = State{Index: -1, Since: time.Now(), Path: f.files.Node(h.Loop), Link: link, BlockSize: h.BlockSize}
	f.devices.add(h.Loop, d)
	return d
}

// watchProcess returns a channel that is closed when a child of this process has ended.
func watchProcess(pid int) chan struct{} {
	ended := make(chan struct{})
	go func() {
		if p, err := os.FindProcess(pid); err == nil {
			p.Wait()
		}
		close(ended)
	}()
	return ended
}
