package kernel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
	"mars/internal/sys/wait"
)

// Fuse makes block devices without an NBD driver: nbdfuse shows the export as a file, and a loop device makes a block
// device of that file. They end with this process, but outlive a reload.
type Fuse struct {
	cfg    Config
	dir    string // directory of the mount points
	files  *files
	claims *claims
	dead   *deadLoops
	made   *sync.Map // diskseq of each loop device that makeLoop has made, also before a reload

	adopted *sync.Map // resources whose device was taken over at a reload
	devices *fuseDevices
	search  *fuseSearch
}

// OpenFuse returns a Fuse with its mount points below dir. It does not check for nbdfuse and loop devices; Attach
// reports that they are missing.
func OpenFuse(cfg Config, dir string) (*Fuse, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	f := kernelFiles()
	if cfg.Files == nil {
		cfg.Files = f
	}
	return &Fuse{cfg: cfg, dir: dir, files: f, claims: newClaims(cfg.Files),
		dead: &deadLoops{list: make(map[string][]deadLoop)}, made: new(sync.Map), adopted: new(sync.Map),
		devices: new(fuseDevices), search: new(fuseSearch)}, nil
}

func (f *Fuse) mountPoint(resource string) string { return filepath.Join(f.dir, resource) }
func (f *Fuse) exportFile(resource string) string { return filepath.Join(f.dir, resource, resource) }
func (f *Fuse) link(resource string) string       { return f.cfg.link(resource) }

// CleanUp removes the devices that a killed marsd has left. Their users have got errors since then.
func (f *Fuse) CleanUp() {
	entries, err := os.ReadDir(f.dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		if _, ok := f.adopted.Load(e.Name()); ok {
			continue
		}
		if err := f.remove(e.Name(), f.leftoverLoop(e.Name())); err != nil {
			f.cfg.Log.Warn("cannot remove the device of an earlier marsd", keyResource, e.Name(), keyErr, err)
		}
	}
}

// leftoverLoop returns the loop device that an earlier marsd has made for a resource; "" if there is none. After nbdfuse
// has lost its server, the kernel tells only the name of the file, without its directory if the mount is gone. Then the
// link of the resource identifies the device.
func (f *Fuse) leftoverLoop(resource string) string {
	file := f.exportFile(resource)
	if loop := f.loopOf(file); loop != "" {
		return loop
	}
	linked, _ := os.Readlink(f.link(resource))
	for loop, backing := range linux.Loops(f.files.sys) {
		name := strings.TrimSuffix(backing, deletedSuffix)
		if f.files.Node(loop) == linked && (name == file || name == "/"+resource) && hasFailedFile(linked) {
			return loop
		}
	}
	return ""
}

// deletedSuffix follows the name of the file of a loop device after a lookup of that name has failed. The kernel can
// still have the attributes of the file then.
const deletedSuffix = " (deleted)"

// loopOf returns the loop device of a file; "" if there is none. The kernel also lists loop devices of other
// containers, whose files can have the same name.
func (f *Fuse) loopOf(file string) string {
	for loop, backing := range linux.Loops(f.files.sys) {
		if strings.TrimSuffix(backing, deletedSuffix) == file && f.files.backedBy(loop, f.files.fileSystem(file)) {
			return loop
		}
	}
	return ""
}

// remove removes a device, even if it is in use.
func (f *Fuse) remove(resource, loop string) error {
	var errs []error
	if have, err := os.Readlink(f.link(resource)); err == nil && strings.HasPrefix(filepath.Base(have), "loop") {
		errs = append(errs, os.Remove(f.link(resource)))
	}
	if loop != "" {
		dead := deadLoop{loop, f.files.Get(loop, "diskseq")}
		gone, err := f.freeLoop(loop)
		errs = append(errs, err)
		if !gone {
			f.dead.add(resource, dead)
		}
	}
	if err := unmount(f.mountPoint(resource)); err != nil {
		errs = append(errs, err)
	}
	if err := os.Remove(f.mountPoint(resource)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// freeLoop frees a loop device, unless isGone. If the device is in use, the kernel frees it after its last user.
func (f *Fuse) freeLoop(loop string) (gone bool, err error) {
	fd, err := unix.Open(f.files.Node(loop), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, fmt.Errorf("open %s: %w", loop, err)
	}
	defer unix.Close(fd)
	gone = f.isGone(loop) // while fd is open, the device cannot get another file
	f.made.Delete(loop)
	if gone {
		return true, nil
	}
	if err := unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0); err != nil && !errors.Is(err, unix.ENXIO) {
		return false, fmt.Errorf("free %s: %w", loop, err)
	}
	return false, nil
}

// isGone reports whether another program has freed a loop device that makeLoop has made. Then it can belong to any
// program. Linux before 5.15 does not number the uses of a device: there isGone returns false.
func (f *Fuse) isGone(loop string) bool {
	seq, made := f.made.Load(loop)
	return made && seq != f.files.Get(loop, "diskseq")
}

// unmount removes the mount point, which also ends nbdfuse.
func unmount(point string) error {
	err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if errors.Is(err, unix.EPERM) {
		var out []byte
		if out, err = exec.Command("fusermount3", "-u", "-z", point).CombinedOutput(); err != nil {
			return fmt.Errorf("fusermount3 -u %s: %w: %s", point, err, strings.TrimSpace(string(out)))
		}
	}
	if err == nil || errors.Is(err, unix.EINVAL) || errors.Is(err, fs.ErrNotExist) {
		return nil // nothing is mounted there
	}
	return fmt.Errorf("umount %s: %w", point, err)
}

// FuseDevice is a device of Fuse. It is made in the background, and again when it is lost.
type FuseDevice struct {
	f    *Fuse
	log  *slog.Logger
	stop context.CancelFunc
	done chan struct{}

	// These belong to run. Attach sets them before run starts.
	spec  Spec
	ended chan struct{} // closed at the end of nbdfuse; nil while there is no device

	mu      sync.Mutex
	state   State
	changed func() // Spec.Changed, for the searches of other goroutines
	loop    string // loopN
	pid     int    // see PID

	reserved bool // Reserve has removed its link
	searched lastSearch
}

// Attach begins to make the device of a resource, or takes over the one in Spec.Inherited. It returns at once. Without
// Spec.Socket it makes no new device. If this Fuse has handed that device over itself, Attach returns the same object.
func (f *Fuse) Attach(spec Spec) *FuseDevice {
	d := f.adopt(spec)
	if d == nil {
		d = f.newDevice(spec.Resource)
	} else {
		spec.BlockSize = d.State().BlockSize // a device that is made again keeps its block size
	}
	d.start(spec)
	return d
}

func (f *Fuse) newDevice(resource string) *FuseDevice {
	return &FuseDevice{f: f, log: f.cfg.Log.With(keyResource, resource), state: State{Index: -1, Since: time.Now()}}
}

// start manages the device by spec. An earlier run must have ended.
func (d *FuseDevice) start(spec Spec) {
	d.mu.Lock()
	d.changed = spec.Changed
	d.mu.Unlock()
	ctx, stop := context.WithCancel(context.Background())
	d.spec = spec
	d.stop = stop
	d.done = make(chan struct{})
	go d.run(ctx)
}

// State returns the current state. Its Connections is always 0.
func (d *FuseDevice) State() State {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

// PID returns the last process of nbdfuse, which is a client of the export; 0 if none was started. It stays after the
// removal of the device, because the connections of nbdfuse end later, and must not count as users until then.
func (d *FuseDevice) PID() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pid
}

// InFlight returns the number of requests that the block layer waits for.
func (d *FuseDevice) InFlight() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loop == "" {
		return 0
	}
	return d.f.cfg.Files.InFlight(d.loop)
}

// Resize only logs a warning: nbdfuse keeps the size that the export had at its start.
func (d *FuseDevice) Resize(size int64) {
	d.log.Warn("the block device keeps its size until it is made again",
		"size", size, keyHint, "umount, marsadm detach-fuse, marsadm attach-fuse")
}

// run makes the device, checks it regularly, and makes it again when it is lost.
func (d *FuseDevice) run(ctx context.Context) {
	defer close(d.done)
	retry := wait.Backoff{Min: retryMin, Max: retryMax}
	for ctx.Err() == nil && (d.ended != nil || d.spec.Socket != "") {
		if d.ended != nil {
			if err := d.watch(ctx, d.ended); err != nil {
				d.log.Error("the block device is lost and is made again; programs that still use the old one get errors", keyErr, err)
				d.takeAway()
				d.ended = nil
			}
			retry.Reset()
			continue
		}
		var err error
		if d.ended, err = d.make(ctx); err != nil {
			d.update(func(s *State) { s.Err = err })
			pause := retry.Next()
			d.log.Warn("cannot make the block device", keyErr, err, keyRetry, pause)
			wait.Sleep(ctx, pause)
		}
	}
}

// watch checks the link and the users of the device regularly. It returns nil at the end of ctx, and an error when the
// device is lost.
func (d *FuseDevice) watch(ctx context.Context, ended <-chan struct{}) error {
	tick := time.NewTicker(d.f.cfg.Look)
	defer tick.Stop()
	d.mu.Lock()
	loop := d.loop
	d.mu.Unlock()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ended:
			return errors.New("nbdfuse has ended")
		case <-tick.C:
			if d.f.isGone(loop) {
				return fmt.Errorf("another program has removed %s", loop)
			}
			if d.spec.Socket != "" {
				d.setLink()
			}
			d.f.lookIfDue()
		}
	}
}

// update changes the state and calls Spec.Changed.
func (d *FuseDevice) update(f func(s *State)) {
	d.mu.Lock()
	f(&d.state)
	d.mu.Unlock()
	if d.spec.Changed != nil {
		d.spec.Changed()
	}
}

// fuseTimeout limits the start and the end of nbdfuse.
const fuseTimeout = 10 * time.Second

// make starts nbdfuse, waits for its file, and makes a loop device of that file.
func (d *FuseDevice) make(ctx context.Context) (ended chan struct{}, err error) {
	r := d.spec.Resource
	if err := d.f.remove(r, d.f.leftoverLoop(r)); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(d.f.mountPoint(r), 0o700); err != nil {
		return nil, err
	}
	cmd := exec.Command("nbdfuse", d.f.exportFile(r), "--unix", d.spec.Socket)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for marsd
	stderr := linux.Tail{Limit: 1000}
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w; the package libnbd-bin or nbdfuse has it", err)
	}
	d.mu.Lock()
	d.pid = cmd.Process.Pid
	d.mu.Unlock()
	ended = make(chan struct{})
	end := ended // a return with an error sets the named result to nil
	go func() { cmd.Wait(); close(end) }()
	defer func() {
		if err != nil {
			unmount(d.f.mountPoint(r))
			d.waitExit(cmd, end)
		}
	}()
	deadline := time.Now().Add(fuseTimeout)
	for {
		st, err := os.Stat(d.f.exportFile(r))
		if err == nil && st.Size() == d.spec.Size {
			break
		}
		select {
		case <-ended:
			return nil, fmt.Errorf("nbdfuse has ended: %s: %s", cmd.ProcessState, strings.TrimSpace(stderr.String()))
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(10 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("nbdfuse does not show %s within %v: %v: %s", d.f.exportFile(r), fuseTimeout, err, strings.TrimSpace(stderr.String()))
		}
	}
	block, err := d.f.cfg.blockSize(&d.spec, d.spec.Size, d.log)
	if err != nil {
		return nil, err
	}
	d.spec.BlockSize = block // a device that is made again keeps its block size
	loop, err := d.f.makeLoop(d.f.exportFile(r), block, d.spec.ReadOnly)
	if err != nil {
		return nil, err
	}
	d.f.dead.remove(r, loop)
	if !d.spec.ReadOnly {
		if err := resetQueue(d.f.files, loop); err != nil {
			d.f.freeLoop(loop)
			return nil, err
		}
	}
	if err := d.f.cfg.linkTo(r, d.f.files.Node(loop)); err != nil {
		d.f.freeLoop(loop)
		return nil, fmt.Errorf("name of the block device: %w", err)
	}
	d.log.Info("block device made", keyPath, d.f.link(r), keyDevice, loop)
	d.f.devices.add(loop, d)
	d.update(func(s *State) {
		d.loop, d.reserved = loop, false
		s.Path = d.f.files.Node(loop)
		s.Link = d.f.link(r)
		s.Err = nil
		s.BlockSize = block
	})
	return ended, nil
}

// Reserve does the same as Device.Reserve.
func (d *FuseDevice) Reserve(reason string) {
	d.mu.Lock()
	same := d.reserved == (reason != "")
	d.reserved = reason != ""
	d.mu.Unlock()
	if !same {
		d.setLink()
	}
}

// setLink makes the link to the device, or removes it if the device is reserved. A failure is State.Err.
func (d *FuseDevice) setLink() {
	d.mu.Lock()
	if d.loop == "" {
		d.mu.Unlock()
		return
	}
	r := d.spec.Resource
	before := d.state
	link, node := d.f.link(r), d.f.files.Node(d.loop)
	var err error
	if !d.reserved {
		err = d.f.cfg.linkTo(r, node)
	} else if have, _ := os.Readlink(link); have == node {
		err = os.Remove(link)
	}
	d.state.Link = link
	d.state.Err = nil
	if d.reserved || err != nil {
		d.state.Link = node
	}
	if err != nil {
		d.state.Err = fmt.Errorf("name of the block device: %w", err)
	}
	same := d.state.Link == before.Link && (err == nil) == (before.Err == nil)
	d.mu.Unlock()
	if !same && d.spec.Changed != nil {
		d.spec.Changed()
	}
}

// waitExit waits for the end of nbdfuse, and kills it after fuseTimeout.
func (d *FuseDevice) waitExit(cmd *exec.Cmd, ended chan struct{}) {
	if wait.AtMost(fuseTimeout, ended) {
		return
	}
	cmd.Process.Kill()
	<-ended
}

// makeLoop makes a loop device of a file. It uses direct I/O, because the kernel's cache of the file would miss what
// other clients of the export write. The kernel also makes devices for partitions.
func (f *Fuse) makeLoop(file string, blockSize int64, readOnly bool) (string, error) {
	mode, flags := os.O_RDWR, uint32(unix.LO_FLAGS_DIRECT_IO|unix.LO_FLAGS_PARTSCAN)
	if readOnly {
		mode, flags = os.O_RDONLY, flags|unix.LO_FLAGS_READ_ONLY
	}
	backing, err := os.OpenFile(file, mode, 0)
	if err != nil {
		return "", err
	}
	defer backing.Close()
	ctl, err := os.OpenFile(filepath.Join(f.files.dev, "loop-control"), os.O_RDWR, 0)
	if err != nil {
		return "", fmt.Errorf("loop devices: %w; modprobe loop", err)
	}
	defer ctl.Close()
	cfg := unix.LoopConfig{Fd: uint32(backing.Fd()), Size: uint32(blockSize)}
	cfg.Info.Flags = flags
	copy(cfg.Info.File_name[:len(cfg.Info.File_name)-1], file)
	for range 100 { // another program can take the free device first
		n, err := unix.IoctlRetInt(int(ctl.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return "", fmt.Errorf("find a free loop device: %w", err)
		}
		loop := fmt.Sprintf("loop%d", n)
		dev, err := os.OpenFile(f.files.Node(loop), os.O_RDWR, 0)
		if err != nil {
			return "", err
		}
		if err = configureLoop(int(dev.Fd()), &cfg); err == nil {
			f.made.Store(loop, f.files.Get(loop, "diskseq"))
		}
		dev.Close()
		if err == nil {
			return loop, nil
		}
		if !errors.Is(err, unix.EBUSY) {
			return "", fmt.Errorf("set up %s: %w", loop, err)
		}
	}
	return "", errors.New("other programs take each free loop device first")
}

// Detach removes the device. If it is open, Detach fails with ErrInUse and changes nothing.
func (d *FuseDevice) Detach(ctx context.Context) error {
	d.mu.Lock()
	loop := d.loop
	d.mu.Unlock()
	if loop != "" && !d.f.isGone(loop) {
		release, err := d.f.claims.claim(ctx, loop)
		d.Refresh()
		switch {
		case errors.Is(err, ErrInUse):
			return fmt.Errorf("device of %s: %w", d.spec.Resource, err)
		case err != nil:
			d.log.Error("removing a failing block device", keyErr, err)
		default:
			release() // the kernel frees the loop device only after its last user
		}
	}
	return d.Leave()
}

// Leave removes the device, even if it is in use: it cannot outlive this process.
func (d *FuseDevice) Leave() error {
	d.stop()
	<-d.done
	return d.takeAway()
}

func (d *FuseDevice) takeAway() error {
	d.mu.Lock()
	loop := d.loop
	d.loop = ""
	d.state = State{Index: -1, Since: time.Now()}
	d.mu.Unlock()
	d.f.devices.remove(loop, d)
	err := d.f.remove(d.spec.Resource, loop)
	if loop != "" {
		d.log.Info("block device removed", keyPath, d.f.link(d.spec.Resource), keyDevice, loop)
	}
	return err
}
