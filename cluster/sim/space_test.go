package sim

import (
	"bytes"
	"errors"
	"os"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/diskset"
	"mars/internal/testkit/oracle"
)

// The checks read the disks of a node as one image of the address space. The schedule plans all segments in advance, so
// each layout of a run is a beginning of that plan, with holes.

// plan returns the layout that the disks of each node can hold.
func (s *schedule) plan() volume.Layout {
	if s.volumes == nil {
		return volume.Plain(s.disk)
	}
	return s.volumes
}

// firstLayout returns the layout with which the resource begins.
func (s *schedule) firstLayout() volume.Layout {
	if s.volumes == nil {
		return volume.Plain(size)
	}
	return s.volumes[:s.segments]
}

// ungrown returns the size of the address space before marsadm resize, with all volumes.
func (s *schedule) ungrown() int64 {
	if s.volumes == nil {
		return size
	}
	return s.disk - growth
}

// diskOf returns the path of the disk of a volume, on each node.
func diskOf(name string) string { return diskset.Path(diskPath, name) }

// diskSize returns the size of the disk with a path.
func (s *schedule) diskSize(path string) int64 {
	for _, v := range s.plan().Volumes() {
		if diskOf(v.Name) == path {
			return v.Size
		}
	}
	return s.disk
}

// addDisks gives a machine the disks of all volumes, with their parts of an image.
func (w *world) addDisks(fs *crashfs.FS, img []byte) {
	content := diskset.Split(w.s.plan(), img)
	for _, v := range w.s.plan().Volumes() {
		if err := fs.AddDisk(diskOf(v.Name), v.Size, bytes.NewReader(content[v.Name])); err != nil {
			panic(err)
		}
	}
}

// readDisks returns the content of all disks of a machine.
func (w *world) readDisks(fs *crashfs.FS) ([]byte, error) {
	return diskset.Join(w.s.plan(), func(name string) ([]byte, error) { return fs.ReadFile(diskOf(name)) })
}

// writeDisksAt writes to the disks of a machine at an address, durably if sync is set.
func (w *world) writeDisksAt(fs *crashfs.FS, p []byte, addr int64, sync bool) error {
	for piece := range w.s.plan().Pieces(addr, int64(len(p))) {
		f, err := fs.OpenFile(diskOf(piece.Volume), os.O_RDWR, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(p[piece.Addr-addr:][:piece.Len], piece.Off)
		if sync {
			err = errors.Join(err, f.Datasync())
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// withoutHoles returns a copy of an image in which the holes of a layout are absent.
func withoutHoles(img []byte, l volume.Layout) []byte {
	img = bytes.Clone(img)
	for p := range l.Pieces(0, int64(len(img))) {
		if p.Hole {
			oracle.MarkAbsent(img[p.Addr:][:p.Len])
		}
	}
	return img
}

// ownVolumes returns an image in which everything is absent of which the node has no consistent copy by the links t.
func ownVolumes(img []byte, t schema.Reader, node string) []byte {
	if !diskstate.HasVolumes(t, res, node) {
		return img
	}
	img = withoutHoles(img, diskstate.Layout(t, res, node))
	if end := diskstate.ConsistentSize(t, res, node); end > 0 && end < int64(len(img)) {
		oracle.MarkAbsent(img[end:])
	}
	return img
}

// differWherePresent is differ for the sectors that are absent in neither image.
func differWherePresent(a, b []byte) int {
	for off := 0; off < min(len(a), len(b)); off += oracle.SectorSize {
		if oracle.IsAbsent(a[off:]) || oracle.IsAbsent(b[off:]) {
			continue
		}
		if k := differ(a[off:][:oracle.SectorSize], b[off:]); k >= 0 {
			return off + k
		}
	}
	return -1
}
