package sim

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mars/cluster/controller"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/export/exporttest"
	"mars/cluster/daemon/forward"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/status"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/conf"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/symlinktree"
)

// This file has the parts of a machine that only scenarios need: devices for the model, a pool, and the store of
// snapshots.

const (
	poolDir     = "/pool"
	maxCommands = 16 // at once on a node
)

// modelDevice is the device of a primary or of an opening.
type modelDevice struct {
	exporttest.NoSocket
	n       *node
	inc     *incarnation
	name    string
	route   *forward.Route // gets all requests
	replica *replica.Replica
	eng     *device.Engine // as of the last call of model.device
	clients clientRegistry
	users   atomic.Int32
	hidden  atomic.Bool // OpenCount lacks the users
	closed  atomic.Bool
	seen    bool // the model has read it since the node became primary

	waitingReads atomic.Int32 // reads of readAsClient that have no answer yet
}

// openModelDevice is Config.OpenExport. The device of the first volume stands for all.
func (inc *incarnation) openModelDevice(cfg device.ExportConfig) (export.Exported, error) {
	d := &modelDevice{n: inc.n, inc: inc, name: cfg.Resource, clients: cfg.Clients.(clientRegistry), route: cfg.Space.(*forward.Route)}
	// An opener can get an engine later, of which marsd tells no export. The registry has the replica with that engine.
	field := reflect.ValueOf(d.clients).FieldByName("r")
	d.replica = reflect.NewAt(field.Type().Elem(), field.UnsafePointer()).Interface().(*replica.Replica)
	m := d.n.w.model
	m.mu.Lock()
	defer m.mu.Unlock()
	if d.name != string(res) {
		m.otherDevices = append(m.otherDevices, d)
	} else if !d.inc.isDead() {
		m.devices[d.n] = d
	}
	return d, nil
}

func (d *modelDevice) Path() string  { return "sim:" + d.n.name }
func (d *modelDevice) InFlight() int { return 0 }

func (d *modelDevice) OpenCount() int {
	if d.hidden.Load() {
		return 0
	}
	return int(d.users.Load()) + d.n.system.mounts(d)
}

func (d *modelDevice) Stop(ctx context.Context) error {
	if err := d.Claim(ctx); err != nil {
		return err
	}
	d.closed.Store(true)
	return nil
}

// device returns the device of a primary; nil if the node has none, or only forwards requests.
func (m *model) device(n *node) *modelDevice {
	d := m.export(n)
	if d == nil {
		return nil
	}
	primary := []device.Mode{device.Logging, device.LogFailed, device.Draining, device.Bypassing}
	if d.eng = d.replica.Engine(); d.eng == nil || !slices.Contains(primary, d.eng.Status().Mode) {
		d.seen = false
		return nil
	}
	if !d.seen && n.isDisklessClient() && len(diskstate.Lacks(n.snapshot(), res, n.name)) > 0 {
		return nil // the takeover has yet to remove these volumes
	}
	return d
}

// export returns the device of a node in any role; nil if it has none, or if that can be of a deleted resource.
func (m *model) export(n *node) *modelDevice {
	if n == nil || m.renewal != nil || len(m.machines[n].missed) > 0 {
		return nil
	}
	return m.anyExport(n)
}

func (m *model) anyExport(n *node) *modelDevice {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d := m.devices[n]; d != nil && !d.closed.Load() && !d.inc.isDead() {
		return d
	}
	return nil
}

// read returns the content of a primary. It asks the engine, because the route can wait or be stale.
func (d *modelDevice) read() (state, error) {
	l := d.eng.Layout()
	s := state{l, make([]byte, l.Size())}
	m := d.n.w.model
	m.looking.Store(true)
	err := d.eng.ReadAt(s.data, 0)
	m.looking.Store(false)
	if err != nil && d.eng.Status().DiskFailure != nil && d.waitingReads.Load() == 0 { // the disk hangs in an earlier read
		err = d.readAsClient(s.data)
	}
	return s, err
}

var errStillWaits = errors.New("no answer")

// readAsClient fills p from the start of the device. If the disk hangs and no replica has the data, the read waits until
// a later step mends the disk. readAsClient then leaves p to it, and returns errStillWaits.
func (d *modelDevice) readAsClient(p []byte) error {
	answer := make(chan error, 1)
	d.waitingReads.Add(1)
	go func() {
		err := d.eng.Backend().ReadAt(p, 0)
		d.waitingReads.Add(-1)
		answer <- err
	}()
	select {
	case err := <-answer:
		return err
	case <-time.After(3 * diskDeadline):
		return errStillWaits
	}
}

func (d *modelDevice) write(addr int64, p []byte) error {
	return d.route.Submit([]nbd.Op{{Kind: nbd.OpWrite, Off: addr, Len: int64(len(p)), Data: p}})
}

// flush reports whether a FLUSH succeeds soon. If it waits for members, the writes are durable on the primary.
func (d *modelDevice) flush() bool {
	done := make(chan error, 1)
	d.route.Sync(func(err error) { done <- err })
	select {
	case err := <-done:
		return err == nil
	case <-time.After(time.Second):
		return false
	}
}

// readReplica returns the content of the disks of a member.
func (n *node) readReplica() (state, error) { return n.readReplicaOf(res) }

func (n *node) readReplicaOf(res symlinktree.Resource) (state, error) {
	t := n.snapshot()
	if t == nil {
		return state{}, errors.New("marsd does not run")
	}
	l := diskstate.Layout(t, res, n.name).Cut(diskstate.ReadSizes(t, res, n.name).Replica)
	s := state{l, make([]byte, l.Size())}
	for _, v := range l.Volumes() {
		disk, err := n.files().ReadFile(diskstate.VolumeDisk(t, res, n.name, v).Path)
		if err != nil || int64(len(disk)) < v.Size {
			return state{}, errors.Join(errors.New("the disk of a volume is missing or too small"), err)
		}
		for p := range l.PiecesOf(v.Name, 0, v.Size) {
			copy(s.data[p.Addr:][:p.Len], disk[p.Off:])
		}
	}
	return s, nil
}

// maintain runs the controllers that marsd starts beside the node. Only the nodes of a scenario have a pool. As in
// marsd, cron is off by default; only the scenarios of crowds turn it on.
func (inc *incarnation) maintain(ctx context.Context, aliveWindow time.Duration) {
	select {
	case <-inc.node.Ready():
	case <-ctx.Done():
		return
	}
	settings := controller.Maintenance{AliveWindow: aliveWindow}
	if inc.n.w.model != nil {
		settings.Pools = []conf.Pool{inc.pool()}
	}
	if m := inc.n.w.model; m != nil && m.scenario.drawsCrowd() {
		settings.Cron = 40 * time.Second
	}
	env := inc.n.environment(poolFS{inc.fs, &inc.n.events})
	controller.RunMaintenance(ctx, controller.Node{Tree: inc.node.Tree(), Env: env, Log: inc.n.w.logger(inc.n)}, settings)
}

// daemon replaces the lock file, from which marsadm reads what marsd has measured. Only scenarios have that.
func (n *node) daemon() *status.Daemon {
	inc := n.life()
	if n.w.model == nil || inc == nil || inc.isDead() {
		return nil
	}
	select {
	case <-inc.node.Ready():
		return inc.node.Daemon()
	default:
		return nil
	}
}

// pool returns the pool of a node in a scenario.
func (inc *incarnation) pool() conf.Pool {
	spec := conf.Pool{Name: "default", Kind: conf.DirPool, Place: poolDir, Limit: 64 << 20}
	if inc.n.w.model.scenario.drawsCluster() {
		spec.Labels = map[string]string{"site": inc.n.site()}
	} else if inc.n.w.model.scenario.drawsNeighbours() {
		spec.Labels = map[string]string{"site": inc.n.oneOfTwoSites()}
	}
	return spec
}

// modelFS is the file layer of marsd in a scenario.
type modelFS struct {
	*crashfs.FS
	n *node
}

// StoreOpened makes modelFS a snapshot.observer.
func (f modelFS) StoreOpened(s *snapshot.Store) {
	snapshot.SetIndexMemory(s, 32)
	m := f.n.w.model
	m.mu.Lock()
	defer m.mu.Unlock()
	if strings.Contains(snapshot.StateDirOf(s), res.Dir()+"/") { // a clone has its own
		m.stores[f.n] = s
	}
}

// store returns the snapshots of a node; nil if marsd does not run.
func (m *model) store(n *node) *snapshot.Store {
	inc := n.life()
	m.mu.Lock()
	defer m.mu.Unlock()
	if inc == nil || inc.isDead() {
		return nil
	}
	return m.stores[n]
}

// wrap is world.wrap. It prepares each start of a machine.
func (m *model) wrap(n *node, fs *crashfs.FS) vfs.FS {
	if err := fs.MkdirAll(poolDir); err != nil {
		panic(err)
	}
	if strings.Contains(m.scenario.String(), "emergency-limit") || m.scenario.drawsCrowd() {
		fs.SetCapacity(1 << 30) // without a capacity all space is free
	}
	m.mu.Lock()
	if m.machines[n] == nil {
		m.machines[n] = &machineState{retired: map[string][]byte{}, designated: map[symlinktree.Resource]bool{}}
	}
	fault := m.machines[n].diskFault
	delete(m.stores, n)
	m.mu.Unlock()
	m.setDiskFault(n, fault)
	return modelFS{fs, n}
}

// provideDisks creates the disks that a command names, each with other data.
func (n *node) provideDisks(args []string) {
	n.w.model.reuseDisks(n, args)
	for _, arg := range args {
		if _, name, ok := strings.Cut(arg, "/dev/"); ok {
			_ = n.files().AddDisk("/dev/"+name, scenarioDisk, strings.NewReader(n.newDisk(name))) // it can exist
		}
	}
}

// newDisk returns the first content of a disk below /dev: foreign data, unless its name begins with "empty".
func (n *node) newDisk(name string) string {
	if strings.HasPrefix(name, "empty") {
		return string(make([]byte, scenarioDisk))
	}
	return string(blocksOf(n.name+"-"+name, scenarioDisk/blockSize))
}
