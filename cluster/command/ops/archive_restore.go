package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// marker is a file that exists while a restore to disks is unfinished. It lets the same command continue with the same
// recovery point, without --force. It says nothing about the content of the disks: the restore compares that.
type marker struct {
	RestoreMarker
	path   string
	copies []string // the paths for further disks, which only show that these are incomplete
}

// markerLife is how long a marker counts after an interruption. The disks can get another use after that.
const markerLife = 7 * 24 * time.Hour

// resume returns the marker of a restore to a destination. If that was interrupted, it sets the recovery point of src.
func resume(path, target string, src *RestoreSource, destination any) (m marker, resumed bool) {
	command := fmt.Sprintf("%q %q %q %q %q %q", target, src.Resource, src.At, src.Branch, src.StoredBefore, destination)
	info, err := os.Stat(path)
	recent := err == nil && time.Since(info.ModTime()) < markerLife
	if recent {
		m.RestoreMarker = readRestoreMarker(path)
	}
	if m.Command == command {
		src.At = m.At
		src.chain = m.Branch
		resumed = true
	}
	return marker{RestoreMarker: RestoreMarker{Command: command, Owner: m.Owner}, path: path}, resumed
}

// during runs the restore of a place while the marker exists.
func (m marker) during(s *control.Session, p *archive.Place, restore func() error) error {
	m.At, m.Branch = p.At.String(), p.Chain.Name
	text, _ := json.Marshal(m) // it has only texts
	if err := vfs.WriteFile(vfs.OS, m.path, text, true); err != nil {
		s.Warn("the restore cannot be resumed after an interruption: %v", err)
		return restore()
	}
	for _, path := range m.copies {
		if err := vfs.WriteFile(vfs.OS, path, text, true); err != nil {
			s.Warn("after an interruption, nothing shows that a disk is incomplete: %v", err)
		}
	}
	stop := m.keepFresh()
	err := restore()
	stop()
	if _, faulty := errors.AsType[*archive.ObjectError](err); faulty {
		return refusal.Failed.New("bring the object back and repeat the command, restore another point in time, or get the rest with --salvage",
			"the restore is incomplete: %v", err)
	} else if err != nil {
		return refusal.Failed.New("the same command continues it", "the restore is incomplete: %v", err)
	}
	return m.remove()
}

func (m marker) remove() error {
	for _, path := range m.copies {
		_ = os.Remove(path) // one that stays causes only a question
	}
	removeErr := os.Remove(m.path)
	syncErr := vfs.OS.SyncDir(filepath.Dir(m.path))
	return cmp.Or(removeErr, syncErr)
}

// keepFresh touches the marker until stop is called, because a restore of terabytes can take longer than markerLife.
func (m marker) keepFresh() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for wait.Sleep(ctx, time.Hour) == nil {
			_ = os.Chtimes(m.path, time.Time{}, time.Now()) // the next hour tries again
		}
	})
	return func() { cancel(); wg.Wait() }
}

// parseDisks reads the words DISK and NAME=DISK, and returns the paths by volume.
func parseDisks(words []string) (map[string]string, error) {
	paths := make(map[string]string)
	for _, word := range words {
		name, path, named := strings.Cut(word, "=")
		if !named || volume.ValidName(name) != nil {
			name, path = volume.First, word
		}
		abs, err := filepath.Abs(path)
		if err != nil || path == "" || paths[name] != "" || slices.Contains(slices.Collect(maps.Values(paths)), abs) {
			return nil, refusal.Usage("%q: give one DISK, and NAME=DISK with a disk of its own for each further volume", word)
		}
		paths[name] = abs
	}
	return paths, nil
}

// Restore writes a recovery point to files or block devices.
func Restore(ctx context.Context, s *control.Session, src RestoreSource, words []string) error {
	paths, err := parseDisks(words)
	if err != nil {
		return err
	}
	typed := src
	m, resumed := resume(restoreMarkerPath(paths[volume.First]), src.address(s), &src, paths)
	for name, path := range paths {
		if name != volume.First {
			m.copies = append(m.copies, restoreMarkerPath(path))
		}
	}
	identities := func() string {
		return strings.Join(lists.Map(slices.Sorted(maps.Values(paths)), diskIdentityOf), ",")
	}
	resumed = resumed && m.Owner == identities()
	if s.Force || !resumed { // the user starts over
		src = typed
	}
	return src.WithPlace(ctx, s, func(p *archive.Place) error {
		volumes := p.Layout.Volumes()
		if len(paths) != len(volumes) || slices.ContainsFunc(volumes, func(v volume.Volume) bool { return paths[v.Name] == "" }) {
			wanted := lists.Map(volumes, func(v volume.Volume) string { return strings.TrimPrefix(v.Name+"=DISK", "=") })
			return refusal.New("marsadm archive open reads single volumes", "this recovery point needs the disks: %s", strings.Join(wanted, " "))
		}
		disks := lists.Map(volumes, func(v volume.Volume) *disk { return &disk{path: paths[v.Name], size: v.Size} })
		if err := refusal.Join(lists.Map(disks, func(d *disk) error { return d.check(s, !resumed && !s.Force) })); err != nil {
			return err
		}
		s.NoteChange()
		if s.DryRun {
			s.Plan("would restore %s", DescribeSource(s, p))
			return nil
		}
		for _, d := range disks {
			defer func() { d.Close() }() // finish has reported the errors of writes
			if err := d.open(); err != nil {
				return err
			}
		}
		m.Owner = identities()
		var missing extent.Ranges
		if err := m.during(s, p, func() (err error) {
			missing, err = writeDisks(ctx, s, p, disks, resumed, src.Salvage)
			return err
		}); err != nil {
			return err
		}
		return reportRestore(s, p, paths, missing)
	})
}

// reportRestore tells what the disks have. It returns an error if ranges are missing.
func reportRestore(s *control.Session, p *archive.Place, paths map[string]string, missing extent.Ranges) error {
	s.Reached(p.At.String())
	if len(missing) == 0 {
		s.Done("restored %s", DescribeSource(s, p))
	}
	for _, v := range p.Layout.Volumes() {
		if size := p.BlockSizes[v.Name]; size > DefaultBlockSize {
			s.Done("%s needs blocks of %d bytes: run marsadm set-block-size %s %[2]d for its new resource",
				paths[v.Name], size, volume.DeviceName("RES", v.Name))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	for _, r := range missing {
		for piece := range p.Layout.Pieces(r.Off, r.Len) {
			s.Done("missing: offset %d, length %d in %s", piece.Off, piece.Len, paths[piece.Volume])
		}
	}
	return refusal.Salvaged.New("these ranges can have zeroes or older data; check the file system before you use it",
		"salvaged %s, but %s are missing", DescribeSource(s, p), wording.SizeText(missing.Bytes()))
}

// DefaultBlockSize is that of a resource without set-block-size.
const DefaultBlockSize = 512

// writeDisks writes and syncs the disks, which are in the order of the volumes. It returns the ranges that a salvage
// lacks.
func writeDisks(ctx context.Context, s *control.Session, p *archive.Place, disks []*disk, resumed, salvage bool) (missing extent.Ranges, err error) {
	byVolume := make(map[string]archive.Disk)
	for i, v := range p.Layout.Volumes() {
		byVolume[v.Name] = disks[i]
	}
	progress, done := s.Progress("the disks are restored")
	defer done()
	if salvage {
		missing, err = p.Salvage(ctx, byVolume, resumed, progress)
	} else {
		err = p.Restore(ctx, byVolume, resumed, progress)
	}
	if err != nil {
		return nil, err
	}
	return missing, cmp.Or(lists.Map(disks, (*disk).finish)...)
}
