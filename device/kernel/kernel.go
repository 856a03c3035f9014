package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"mars/device/internal/ublk"
	"mars/internal/format/nbdproto"
)

// ErrInUse means that a block device has a user.
var ErrInUse = errors.New("block device is in use")

// Config says how devices are made. The zero value of a field means its default.
type Config struct {
	Node string // part of the marker in /sys/block/nbdN/backend: NODE/RESOURCE
	Dir  string // directory of the links to the devices, one for each resource; default /dev/mars
	Log  *slog.Logger
	// Driver makes new devices: "nbd", "ublk", or "auto" for ublk where its devices can grow and have partitions. The
	// default is NBD without a search for ublk devices of an earlier marsd.
	Driver string

	// Timeout is how long the kernel waits for the reply to a request before it cuts the connection and sends the
	// request again on another one. It is the longest pause after a killed marsd has been started again. Default 10 s,
	// whole seconds.
	Timeout time.Duration
	// DeadConn is how long requests wait without any connection before they fail. Default 300 s, whole seconds.
	DeadConn time.Duration
	// Connections is the number of sockets of one device, or the most queues of ublk. Default 4.
	Connections int
	// blockSize is the block size of all devices in bytes: 512, 1024, 2048 or 4096; 0: Spec.BlockSize decides.
	BlockSize int64
	// Look is the interval at which the users of the devices are checked, unless that takes long. Default 1 s.
	Look time.Duration

	Netlink Netlink // default: the kernel
	Files   Files   // default: the kernel
}

// DefaultConfig returns the defaults of a Config.
func DefaultConfig() Config {
	return Config{
		Dir: defaultDir, Log: slog.Default(),
		Timeout: 10 * time.Second, DeadConn: 300 * time.Second, Connections: 4, Look: time.Second,
	}
}

func (c Config) withDefaults() Config {
	d := DefaultConfig()
	c.Dir = cmp.Or(c.Dir, d.Dir)
	c.Log = cmp.Or(c.Log, d.Log)
	c.Timeout = cmp.Or(c.Timeout, d.Timeout)
	c.DeadConn = cmp.Or(c.DeadConn, d.DeadConn)
	c.Connections = cmp.Or(c.Connections, d.Connections)
	c.Look = cmp.Or(c.Look, d.Look)
	return c
}

// defaultDir is the directory where MARS as a kernel module has its devices.
const defaultDir = "/dev/mars"

// Validate reports settings that cannot work.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	if c.Node == "" {
		errs = append(errs, errors.New("kernel devices: no node name"))
	}
	if !slices.Contains([]string{"", "nbd", driverUblk, driverAuto}, c.Driver) {
		errs = append(errs, fmt.Errorf("kernel devices: driver %q, want auto, ublk or nbd", c.Driver))
	}
	if !filepath.IsAbs(c.Dir) {
		errs = append(errs, fmt.Errorf("kernel devices: directory %q is not an absolute path", c.Dir))
	}
	for name, d := range map[string]time.Duration{"request timeout": c.Timeout, "dead connection timeout": c.DeadConn} {
		if d < time.Second || d%time.Second != 0 {
			errs = append(errs, fmt.Errorf("kernel devices: the %s of %v is not a positive number of whole seconds", name, d))
		}
	}
	if c.DeadConn < c.Timeout {
		errs = append(errs, fmt.Errorf("kernel devices: dead connection timeout %v is less than the request timeout %v",
			c.DeadConn, c.Timeout))
	}
	if c.Connections < 1 || c.Connections > 64 {
		errs = append(errs, fmt.Errorf("kernel devices: %d connections, want 1 to 64", c.Connections))
	}
	if b := c.BlockSize; b != 0 && b != 512 && b != 1024 && b != 2048 && b != 4096 {
		errs = append(errs, fmt.Errorf("kernel devices: block size %d, want 512, 1024, 2048 or 4096, or 0 for what the device holds", b))
	}
	return errors.Join(errs...)
}

// SavedIndex is the index of a device as a node stores it, for kernels without markers.
type SavedIndex struct {
	Index int
	Boot  string // boot ID of the machine at that time
}

func (m SavedIndex) String() string { return fmt.Sprintf("%d,%s", m.Index, m.Boot) }

// Remember returns what a node must store to find the device with this index again.
func (k *Kernel) Remember(index int) SavedIndex { return SavedIndex{index, k.cfg.Files.Boot()} }

// Files is what the kernel shows in /sys, /proc and /dev. *files is the real one.
type Files interface {
	// Marks reports whether this kernel stores the marker (NODE/RESOURCE) of an NBD device.
	Marks() bool
	// Boot returns an ID that changes with each boot of the machine.
	Boot() string
	// Backends returns the markers of the NBD devices, by index.
	Backends() (map[int]string, error)
	// Users returns the users of each device.
	Users(devices []string) map[string]Users
	// Exclusive keeps other processes from opening the device exclusively until release. It returns ErrInUse if the
	// device has a user. flush makes the kernel write its cached data. Both block while no marsd serves the device.
	Exclusive(device string) (flush func() error, release func(), err error)
	// InFlight returns the number of requests to the device without a reply.
	InFlight(device string) int
	// Set writes an attribute of the device in sysfs.
	Set(device, attr, value string) error
	// Node returns the path of the device.
	Node(device string) string
}

// attribute returns an attribute of an existing device; "" if it cannot be read.
func (k *Kernel) attribute(device, attr string) string {
	f, ok := k.cfg.Files.(interface {
		Get(device, attr string) string
	})
	if !ok {
		return ""
	}
	return f.Get(device, attr)
}

// number returns a numeric attribute of an existing device; 0 if it cannot be read.
func (k *Kernel) number(index int, attr string) int64 {
	n, _ := strconv.ParseInt(k.attribute(deviceName(index), attr), 10, 64)
	return n
}

// Kernel creates block devices with the kernel's NBD or ublk driver, and finds those that an earlier marsd has left.
type Kernel struct {
	cfg    Config
	log    *slog.Logger
	claims *claims

	ublk        *ublk.Driver // nil: there is none
	prefersUblk bool         // for new devices; cfg.Netlink can be nil then

	since func(time.Time) time.Duration

	mu          sync.Mutex
	devices     map[*Device]struct{}
	stopPolling chan struct{} // closed to stop pollUsers; nil while there are no devices
}

// Open finds the driver, and loads it if possible. If it needs that of NBD and there is none, the error wraps ErrNoNBD.
func Open(cfg Config) (*Kernel, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	if cfg.Files == nil {
		cfg.Files = kernelFiles()
	}
	if cfg.Connections == 1 && !cfg.Files.Marks() {
		// Before Linux 5.7 a slow request on the only connection ends the device instead of being sent again.
		cfg.Connections = 2
		cfg.Log.Info("block devices have 2 connections: with one, this kernel answers a slow request with an I/O error")
	}
	k := &Kernel{cfg: cfg, log: cfg.Log, claims: newClaims(cfg.Files), since: time.Since, devices: make(map[*Device]struct{})}
	if err := k.findDrivers(); err != nil {
		return nil, err
	}
	return k, nil
}

// loadModule loads a driver.
func loadModule(name string, log *slog.Logger) bool {
	if os.Geteuid() != 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "modprobe", "-q", name).CombinedOutput()
	if err != nil {
		log.Debug("module cannot be loaded", "module", name, keyErr, err, "output", strings.TrimSpace(string(out)))
	}
	return err == nil
}

// backend returns the marker for the device of a resource.
func (k *Kernel) backend(resource string) string { return k.cfg.Node + "/" + resource }

// Timeouts returns how long a request may take before the kernel sends it again, and how long it waits without any
// connection before it fails.
func (k *Kernel) Timeouts() (request, dead time.Duration) { return k.cfg.Timeout, k.cfg.DeadConn }

// Link returns the path of a resource's device for users.
func (k *Kernel) Link(resource string) string { return k.cfg.link(resource) }

// Held returns the devices that an earlier marsd of this node has left in the kernel: their indexes by resource. They
// may be open, with users that wait. On a kernel without markers (before Linux 5.14) only the devices in remembered are
// found.
//
// A device that was removed while in use keeps its marker until it is closed. It is left out if the kernel tells that
// it is disconnected. If two devices still have the same marker, the link of the resource decides.
func (k *Kernel) Held(remembered map[string]SavedIndex) (map[string]int, error) {
	held := make(map[string]int)
	if !k.cfg.Files.Marks() {
		for resource, m := range remembered {
			if m.Boot != k.cfg.Files.Boot() {
				continue
			}
			connected, err := k.cfg.Netlink.Status(m.Index)
			if err != nil {
				return nil, err
			}
			if connected {
				held[resource] = m.Index
			}
		}
		return held, nil
	}
	markers, err := k.markers()
	if err != nil {
		return nil, err
	}
	for index, marker := range markers {
		resource, ok := strings.CutPrefix(marker, k.cfg.Node+"/")
		if !ok || k.wasRemoved(resource, index) {
			continue
		}
		if _, twice := held[resource]; !twice || k.linksTo(resource, index) {
			held[resource] = index
		}
	}
	return held, nil
}

// Users returns the current users of the device with this index, even if no marsd serves it.
func (k *Kernel) Users(index int) Users {
	name := deviceName(index)
	u := k.claims.users([]string{name})[name]
	u.Writing = u.Writing || (u.Count() == 0 && k.claims.unwritten(name))
	return u
}

// Drop removes a device that an earlier marsd has left. With force it does so even if the device is in use; its users
// get EIO. Without force it fails with ErrInUse if the device has users, or if the kernel still has data to write when
// ctx ends, because no marsd serves the device.
func (k *Kernel) Drop(ctx context.Context, resource string, index int, force bool) error {
	if k.Dropped(resource, index) {
		return k.unlink(resource, index)
	}
	if !force {
		release, err := k.claims.claim(ctx, deviceName(index))
		if err != nil {
			return fmt.Errorf("device of %s: %w", resource, err)
		}
		defer release()
	}
	if err := k.unlink(resource, index); err != nil {
		return err
	}
	if err := k.remove(index); err != nil {
		return fmt.Errorf("device of %s: %w", resource, err)
	}
	return nil
}

// Sweep removes links that a killed marsd has left and whose device does not belong to their resource. Links to devices
// of another node on this machine stay.
func (k *Kernel) Sweep(held map[string]int) {
	if k.ublk != nil {
		if err := k.ublk.Sweep(); err != nil {
			k.log.Warn("cannot remove an unfinished block device", keyErr, err)
		}
	}
	var markers map[int]string
	if k.cfg.Files.Marks() {
		markers, _ = k.markers() // without markers a link of another node may be removed; marsd reports the error when it looks for its devices
	}
	entries, err := os.ReadDir(k.cfg.Dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		target, err := os.Readlink(filepath.Join(k.cfg.Dir, e.Name()))
		if err != nil {
			continue
		}
		index, ok := deviceIndex(filepath.Base(target))
		have, mine := held[e.Name()]
		isCurrent := mine && have == index
		if !ok || isCurrent {
			continue
		}
		if marker := markers[index]; marker != "" && !strings.HasPrefix(marker, k.cfg.Node+"/") {
			continue
		}
		if err := os.Remove(filepath.Join(k.cfg.Dir, e.Name())); err != nil {
			k.log.Warn("cannot remove the link to a device that is gone", keyPath, filepath.Join(k.cfg.Dir, e.Name()), keyErr, err)
		}
	}
}

// link makes the resource's link point to the device.
func (k *Kernel) link(resource string, index int) error {
	return k.cfg.linkTo(resource, k.cfg.Files.Node(deviceName(index)))
}

func (c Config) link(resource string) string { return filepath.Join(c.Dir, resource) }

// linkTo makes the resource's link point to target, atomically.
func (c Config) linkTo(resource, target string) error {
	path := c.link(resource)
	if have, err := os.Readlink(path); err == nil && have == target {
		return nil
	}
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return err
	}
	tmp := filepath.Join(c.Dir, "."+resource+".new")
	os.Remove(tmp)
	if err := os.Symlink(target, tmp); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		os.Remove(tmp)
		return fmt.Errorf("%w; move away what is there, or use another --dev-dir", err)
	}
	return nil
}

// unlink removes the resource's link if it points to this device.
func (k *Kernel) unlink(resource string, index int) error {
	if !k.linksTo(resource, index) {
		return nil
	}
	return os.Remove(k.Link(resource))
}

// linksTo reports whether the resource's link points to the device with this index.
func (k *Kernel) linksTo(resource string, index int) bool {
	have, err := os.Readlink(k.Link(resource))
	return err == nil && have == k.cfg.Files.Node(deviceName(index))
}

// transmissionFlags are the NBD transmission flags of a writable device. With FLUSH and FUA the kernel can order writes.
// TRIM and WRITE_ZEROES save it from sending zeroes.
const transmissionFlags = nbdproto.TransHasFlags | nbdproto.TransFlush | nbdproto.TransFUA |
	nbdproto.TransTrim | nbdproto.TransWriteZeroes | nbdproto.TransCanMultiConn

const (
	keyErr      = "err"
	keyPath     = "path"
	keyResource = "resource"
	keyDevice   = "device"
	keyRetry    = "retry_in"
	keyHint     = "hint"
)
