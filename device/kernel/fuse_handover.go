package kernel

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"time"

	"mars/device/nbd"
	"mars/internal/format/handover"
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

// HandOver stops managing the device and describes it for Spec.Inherited; nil if it does not exist at the moment. The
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
	return []nbd.Handed{{Kind: handover.Fuse, State: string(state)}}
}

// adopt takes over the device in Spec.Inherited. It returns a channel that is closed when nbdfuse has ended; nil if
// there is no such device.
func (d *FuseDevice) adopt() (ended chan struct{}) {
	i := slices.IndexFunc(d.spec.Inherited, func(h nbd.Handed) bool { return h.Kind == handover.Fuse })
	if i < 0 {
		return nil
	}
	var h handedFuse
	if err := json.Unmarshal([]byte(d.spec.Inherited[i].State), &h); err != nil || h.PID <= 0 {
		d.log.Warn("cannot take over the block device of an earlier marsd", keyErr, err)
		return nil
	}
	f := *d.f
	f.dir = h.Dir // a mount point in use cannot move to another --nbd-dir
	f.made.Store(h.Loop, h.Seq)
	f.adopted.Store(d.spec.Resource, true)
	link := f.link(d.spec.Resource)
	if h.Link != link {
		os.Remove(h.Link) // --dev-dir has changed
	}
	d.f = &f
	d.loop = h.Loop
	d.pid = h.PID
	d.spec.BlockSize = h.BlockSize
	d.state = State{Index: -1, Since: time.Now(), Path: f.files.Node(h.Loop), Link: link, BlockSize: h.BlockSize}
	ended = make(chan struct{})
	go func() {
		if p, err := os.FindProcess(h.PID); err == nil {
			p.Wait()
		}
		close(ended)
	}()
	return ended
}
