package sweep

import (
	"bytes"
	"errors"
	"slices"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/diskset"
	"mars/internal/testkit/oracle"
)

// Workloads with volumes. Each volume has a disk of its own, which loses unsynced data by itself. Journal and log
// describe the address space, so each check covers the order across all volumes.

// threeVolumes has a volume with two segments.
var threeVolumes = volume.Layout{{Len: 16 * kib}, {Volume: "wal", Len: 8 * kib}, {Volume: "index", Len: 16 * kib}, {Volume: "wal", Len: 8 * kib}}

// lastLayout returns the layout at the end of the workload.
func (w *workload) lastLayout() volume.Layout {
	if w.volumes == nil {
		return volume.Plain(w.size)
	}
	return w.volumes
}

// firstLayout returns the layout at the beginning of the workload.
func (w *workload) firstLayout() volume.Layout {
	if w.reshapes {
		return w.volumes[:1]
	}
	return w.lastLayout()
}

// addDisks creates the disks of all volumes with their parts of an image.
func addDisks(fs *crashfs.FS, l volume.Layout, img []byte) (err error) {
	content := diskset.Split(l, img)
	for _, v := range l.Volumes() {
		err = errors.Join(err, fs.AddDisk(diskset.Path(diskPath, v.Name), v.Size, bytes.NewReader(content[v.Name])))
	}
	return err
}

// readDisks returns the content of all disks as an image of the address space.
func (w *workload) readDisks(fs *crashfs.FS) ([]byte, error) {
	return diskset.Join(w.lastLayout(), func(name string) ([]byte, error) { return fs.ReadFile(diskset.Path(diskPath, name)) })
}

// openAdded opens the disks of the volumes that next has and old has not.
func openAdded(fs vfs.FS, old, next volume.Layout) (disks map[string]*device.Disk, err error) {
	disks = map[string]*device.Disk{}
	for _, v := range next.Volumes() {
		if old.SizeOf(v.Name) > 0 {
			continue
		}
		if disks[v.Name], err = device.OpenDisk(fs, diskset.Path(diskPath, v.Name)); err != nil {
			return nil, err
		}
	}
	return disks, nil
}

// openDisks opens the disks of all volumes as one.
func openDisks(fs vfs.FS, l volume.Layout) (*device.Disk, error) {
	first, err := device.OpenDisk(fs, diskPath)
	if err != nil || l.IsPlain() {
		return first, err
	}
	further, err := openAdded(fs, l[:1], l)
	if err != nil {
		return nil, err
	}
	return first, device.SetVolumes(first, l, further)
}

// read returns the first size bytes of a device or snapshot, followed by the initial content of later segments.
func (r *run) read(from interface{ ReadAt([]byte, int64) error }, size int64) ([]byte, error) {
	img := bytes.Clone(r.base)
	return img, from.ReadAt(img[:size], 0)
}

// drawReshape draws a task that gives the engine the next segment of the layout between two batches of the client.
func (r *run) drawReshape() []func() bool {
	if !r.w.reshapes || r.segments == len(r.w.volumes) || !r.chance(25) {
		return nil
	}
	r.segments++
	next := r.w.volumes[:r.segments]
	return []func() bool{r.thread("reshape", []string{"client", "rotate", "snapshot"}, func() error {
		added, err := openAdded(r.n.fs, r.n.e.Layout(), next)
		if err != nil {
			return err
		}
		r.reshaping.Store(true)
		defer r.reshaping.Store(false)
		return r.n.e.Reshape(next, added)
	})}
}

// place moves a request to a random range of a random volume. It returns one request for each segment that the range
// touches, because the journal has addresses.
func (r *run) place(q request) (pieces []request) {
	l := r.w.volumes[:r.segments]
	volumes := l.Volumes()
	v := volumes[r.rng.IntN(len(volumes))]
	off := oracle.SectorSize * r.rng.Int64N((v.Size-q.op.Len)/oracle.SectorSize+1)
	for p := range l.PiecesOf(v.Name, off, q.op.Len) {
		q.op.Off, q.op.Len, q.in, q.continues = p.Addr, p.Len, p, len(pieces) > 0
		pieces = append(pieces, q)
	}
	return pieces
}

// backendOf returns what the export of a volume serves.
func (r *run) backendOf(name string) nbd.Backend {
	e := r.n.e
	return device.NewVolumeBackend(e.Backend(), name, func() volume.Layout { return e.Layout() })
}

// submitToVolumes joins the pieces of each request again, and sends it to the backend of its volume.
func (r *run) submitToVolumes(reqs []request, pieces []nbd.Op) error {
	batches := map[string][]nbd.Op{}
	for i, op := range pieces {
		name := reqs[i].in.Volume
		if ops := batches[name]; reqs[i].continues {
			last := &ops[len(ops)-1]
			last.Len, last.Data = last.Len+op.Len, slices.Concat(last.Data, op.Data)
			continue
		}
		op.Off = reqs[i].in.Off
		batches[name] = append(batches[name], op)
	}
	for _, v := range r.w.volumes.Volumes() {
		if ops := batches[v.Name]; len(ops) > 0 {
			if err := r.backendOf(v.Name).Submit(ops); err != nil {
				return err
			}
		}
	}
	return nil
}

// flushedBackend returns the backend that gets the next FLUSH: that of each volume in turn.
func (r *run) flushedBackend(number uint64) nbd.Backend {
	if r.w.volumes == nil {
		return r.n.e.Backend()
	}
	volumes := r.n.e.Layout().Volumes()
	return r.backendOf(volumes[number%uint64(len(volumes))].Name)
}

// skipDisksOf returns a mutant's sync that leaves the disks of some volumes out.
func skipDisksOf(names ...string) func(*mutant, *mutantFile) error {
	return func(_ *mutant, f *mutantFile) error {
		if slices.ContainsFunc(names, func(name string) bool { return f.name == diskset.Path(diskPath, name) }) {
			return nil
		}
		return f.File.Datasync()
	}
}
