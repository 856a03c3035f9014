package kernel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"mars/device/nbd"
	"mars/internal/sys/wait"
)

// Conn is one connection of a device, as the server shows it: *nbd.KernelConn, or a whole server of ublk.
type Conn interface {
	Done() <-chan struct{} // closed when the connection has ended
	Err() error            // why it ended; valid after Done
}

// Spec describes a device to be made.
type Spec struct {
	Resource string // name of the device: that of a resource, or RESOURCE@SNAPSHOT
	Size     int64  // bytes
	// blockSize is the logical block size in bytes. 0: it was never stored, so the content of the device decides (Head,
	// and the function blockSize). An empty device gets the block size of Disk.
	BlockSize int64
	// Head reads the start of the device, up to ProbeSize bytes. It may block.
	Head   func(p []byte) error
	Disk   string // path of the backing disk; "": an empty device gets LargeBlock
	Socket string // unix socket of the export; for Fuse
	Index  int    // index of the device that an earlier marsd has left; < 0: none
	NoTrim bool   // TRIM is not offered to the kernel
	// ReadOnly makes the kernel refuse writes to a new device.
	ReadOnly bool
	// Serve serves one end of a socket pair whose other end belongs to the kernel. It does not block. received is what
	// another process has already read from the connection.
	Serve func(nc net.Conn, received []byte) (Conn, error)
	// Requests executes the requests of a ublk device: the result of device.Export.Requests.
	Requests nbd.Backend
	// Inherited are the parts of the device that an earlier marsd has handed over: connections, which are unchanged for
	// the kernel, or a device of Fuse.
	Inherited []nbd.Handed
	// Oldest returns the age of the oldest request in flight; nil: not known.
	Oldest func() time.Duration
	// Down is since when no marsd serves the device, if it existed before.
	Down time.Time
	// Changed is called after State has changed, from any goroutine. It must not block.
	Changed func()
	// Taken is called when the kernel has made the device, before the device has its name: if marsd is killed after
	// that, the device stays. May be nil.
	Taken func(index int)
}

// State is the state of a device.
type State struct {
	Index int    // -1: the device does not exist yet
	Path  string // /dev/nbdN or /dev/ublkbN; "" if the device does not exist
	Link  string // the link to the device for users, or Path while Reserve has removed the link
	// blockSize is the logical block size in bytes; 0: not known yet.
	BlockSize int64
	// Live connections. 0 while the device is paused: requests wait.
	Connections int
	Since       time.Time     // when the device was last paused or continued
	LastPause   time.Duration // how long the last pause was; 0 if there was none
	Err         error         // why the device cannot be attached at present
	Users       Users

	paused bool // no connections, but it had some before
}

// Paused reports whether users of the device wait for connections.
func (s State) Paused() bool { return s.paused && !errors.Is(s.Err, errDisconnected) }

// Device is a block device that the kernel has or will get. It is attached in the background,
// and again whenever the kernel drops a connection, until Detach or Leave.
type Device struct {
	k    *Kernel
	spec Spec
	log  *slog.Logger

	driver  driver
	sizeErr error // why the device keeps its old size; belongs to run

	needsReset bool // it may have the settings of an earlier device with its number; belongs to run
	resets     wait.CallTimeout

	stop context.CancelCauseFunc
	done chan struct{}
	wake chan struct{}

	mu            sync.Mutex
	state         State
	searched      lastSearch
	size          int64 // size that the device should have
	kernelSize    int64 // size that the kernel was told
	conns         map[Conn]*connWatch
	lastConnected time.Time // when the kernel last got connections
	atConnLimit   bool      // the kernel accepts no more connections than are live
	lastConnErr   error     // why the last connection ended

	linkMu   sync.Mutex // held while the link to the device changes
	reserved bool       // the device has no link, see Reserve; guarded by linkMu
}

// Attach begins to attach the device of a resource. It returns at once.
func (k *Kernel) Attach(spec Spec) *Device {
	ctx, stop := context.WithCancelCause(context.Background())
	d := &Device{
		k: k, spec: spec, log: k.log.With(keyResource, spec.Resource), stop: stop,
		done: make(chan struct{}), wake: make(chan struct{}, 1),
		state: State{Index: spec.Index, Since: time.Now()}, size: spec.Size, conns: make(map[Conn]*connWatch),
	}
	d.driver = k.driverFor(d)
	if spec.Index < 0 {
		d.state.Index = -1
	} else {
		d.state.Path, d.state.paused = k.cfg.Files.Node(deviceName(spec.Index)), true
		d.needsReset = !k.linksTo(spec.Resource, spec.Index) // the earlier marsd may have ended before the reset
		if !spec.Down.IsZero() {
			d.state.Since = spec.Down
		}
	}
	for _, h := range spec.Inherited {
		if err := d.inherit(h); err != nil {
			d.log.Warn("cannot take over the connection of an earlier marsd", keyErr, err)
		}
	}
	k.register(d)
	go d.run(ctx)
	return d
}

// inherit serves a connection that an earlier marsd has handed over.
func (d *Device) inherit(h nbd.Handed) error {
	nc, err := net.FileConn(h.Socket)
	h.Socket.Close()
	if err != nil {
		return err
	}
	return d.serve(nc, h.Received)
}

// State returns the current state.
func (d *Device) State() State {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

// InFlight returns the number of requests that the block layer waits for.
func (d *Device) InFlight() int {
	if s := d.State(); s.Index >= 0 {
		return d.k.cfg.Files.InFlight(deviceName(s.Index))
	}
	return 0
}

// Resize makes the device larger, also while it is open. It returns at once.
func (d *Device) Resize(size int64) {
	d.mu.Lock()
	d.size = size
	d.mu.Unlock()
	d.kick()
}

func (d *Device) kick() {
	wait.TrySend(d.wake)
}

// update changes the state and calls Spec.Changed.
func (d *Device) update(f func(s *State)) {
	d.mu.Lock()
	f(&d.state)
	d.mu.Unlock()
	if d.spec.Changed != nil {
		d.spec.Changed()
	}
}

// noteUsers takes the result of a search, unless the device has lost this name meanwhile.
func (d *Device) noteUsers(name string, s userSearch) {
	d.mu.Lock()
	changed := false
	if d.state.Index >= 0 && deviceName(d.state.Index) == name {
		changed = d.searched.update(&d.state.Users, s.found[name], s.began)
	}
	d.mu.Unlock()
	if changed && d.spec.Changed != nil {
		d.spec.Changed()
	}
}

// Refresh determines the users of the device now.
func (d *Device) Refresh() Users {
	s := d.State()
	if s.Index < 0 {
		return Users{}
	}
	name := deviceName(s.Index)
	search := searchUsers(d.k.claims, map[string]*Device{name: d})
	d.noteUsers(name, search)
	return search.found[name]
}

// Pauses between attempts.
const (
	retryMin = 20 * time.Millisecond
	retryMax = time.Second
	// settleTime is how soon a connection ends that the kernel has not accepted.
	settleTime = 100 * time.Millisecond
)

// run keeps the device attached until the context ends.
func (d *Device) run(ctx context.Context) {
	defer close(d.done)
	defer d.k.unregister(d)
	retry := wait.Backoff{Min: retryMin, Max: retryMax}
	for ctx.Err() == nil {
		pause := retry.Next()
		if err := d.attach(); err != nil {
			if !errors.Is(err, errDisconnected) || !errors.Is(d.State().Err, errDisconnected) { // that can last for days
				d.log.Warn("cannot attach the block device", keyErr, err, keyRetry, pause)
			}
			d.update(func(s *State) { s.Err = err })
		} else if d.complete() {
			retry.Reset()
			d.wait(ctx, 0)
			continue
		} else if pause == retryMax {
			d.acceptConnLimit()
		}
		d.wait(ctx, pause)
	}
}

// wait waits for kick or, if pause is positive, for that time.
func (d *Device) wait(ctx context.Context, pause time.Duration) {
	if pause <= 0 {
		wait.For(ctx, d.wake)
		return
	}
	wait.Sleep(ctx, pause)
}

// complete reports whether the device has all its connections and its size.
func (d *Device) complete() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.missingConns() == 0 && d.size == d.kernelSize
}

// attach takes one step towards the Spec: it connects a new device, or gives an existing one connections, size or name.
func (d *Device) attach() error {
	d.mu.Lock()
	index := d.state.Index
	missing := d.missingConns()
	size := d.size
	d.mu.Unlock()
	connected := false
	if index >= 0 {
		var err error
		if connected, err = d.driver.isOurs(index); err != nil {
			return err
		}
	}
	switch {
	case !connected:
		if err := d.connect(index, size); err != nil {
			return err
		}
	case missing > 0:
		if err := d.driver.reconnect(index, missing); err != nil {
			return err
		}
	default:
		if err := d.publish(index); err != nil {
			return err
		}
	}
	if d.currentKernelSize() != size && d.canResize() { // an earlier marsd may have been killed before it told the kernel
		return d.setKernelSize(d.State().Index, size)
	}
	return nil
}

// canResize reports whether the kernel can change the size now. To do that it waits until all requests are finished,
// and accepts no new connections for any NBD device meanwhile: requests that need one would wait until they fail.
func (d *Device) canResize() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.missingConns() == 0 && d.liveConns() == len(d.conns) && (d.spec.Oldest == nil || d.spec.Oldest() < d.k.cfg.Timeout/4)
}

func (d *Device) currentKernelSize() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.kernelSize
}

var (
	errDetached = errors.New("detached")
	errLeft     = errors.New("left to the next marsd")
)

// Detach removes the link to the device, then the device. If the device is open, or the kernel still writes data of
// former users when ctx ends, it fails with ErrInUse and changes nothing. It can be repeated.
func (d *Device) Detach(ctx context.Context) error {
	s := d.State()
	if s.Index < 0 {
		d.end(errDetached)
		s = d.State()
		if s.Index < 0 { // otherwise the last step has created it
			return nil
		}
	}
	name := deviceName(s.Index)
	if ours, err := d.driver.isOurs(s.Index); err != nil {
		return err
	} else if !ours {
		d.end(errDetached)
		return d.k.unlink(d.spec.Resource, s.Index)
	}
	release, err := d.k.claims.claim(ctx, name) // the device is still served, so the claim can write its data
	d.Refresh()
	if err != nil {
		return fmt.Errorf("device of %s: %w", d.spec.Resource, err)
	}
	defer release()
	d.end(errDetached)
	if err := d.k.unlink(d.spec.Resource, s.Index); err != nil {
		return err
	}
	// The removal waits in the kernel for the requests that a server has. If marsd were killed then, it could not end.
	d.driver.leave()
	if err := d.k.remove(s.Index); err != nil {
		return err
	}
	d.log.Info("block device detached", keyPath, d.k.Link(d.spec.Resource), keyDevice, name)
	return d.waitServed(ctx)
}

// Leave stops managing the device and leaves it to the next marsd. Its users wait. Connections of NBD end with
// their server.
func (d *Device) Leave() {
	d.end(errLeft)
	d.driver.leave()
}

func (d *Device) end(cause error) {
	d.stop(cause)
	<-d.done
}

// waitServed waits until no connection of the device is served any more.
func (d *Device) waitServed(ctx context.Context) error {
	d.mu.Lock()
	list := slices.Collect(maps.Keys(d.conns))
	d.mu.Unlock()
	for _, c := range list {
		if err := wait.For(ctx, c.Done()); err != nil {
			return fmt.Errorf("device of %s: %d connections with requests in flight: %w", d.spec.Resource, len(list), err)
		}
	}
	return nil
}
