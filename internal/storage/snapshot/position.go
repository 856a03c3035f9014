package snapshot

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
)

// Disk is the disk of a Store. Its methods are called concurrently.
type Disk interface {
	// ReadAt fills p or fails.
	ReadAt(p []byte, off int64) error
	// ReadDirect is ReadAt past the page cache, for a buffer of AlignedBuffer and an offset that is a multiple of 4096.
	ReadDirect(p []byte, off int64) error
	// Extent returns whether off is in a hole, and for how many bytes up to end that stays so.
	Extent(off, end int64) (length int64, hole bool)
	// Prefetch announces a read.
	Prefetch(off, length int64)
}

// volumeDisk is a Disk with volumes that can be removed. Their addresses read as zeroes then.
type volumeDisk interface {
	Removed(off int64) bool
}

// Zone is the position of a disk: it has everything before Min of Log, and any part of the records from there to End.
type Zone struct {
	Log      logrecord.Name
	Min, End int64
}

func (z Zone) String() string { return fmt.Sprintf("%v,%d,%d", z.Log, z.Min, z.End) }

func (z Zone) start() logrecord.Position { return logrecord.Position{Log: z.Log, Offset: z.Min} }

// positions are the two zones that the replay link can show after a crash.
type positions struct{ published, next Zone }

// positionSum is the stored form of a position. Its length is fixed, so that the file is overwritten within one sector.
func positionSum(p Zone) []byte {
	sum := sha256.Sum256([]byte(p.String()))
	return sum[:]
}

func (p positions) encode() []byte { return append(positionSum(p.published), positionSum(p.next)...) }

func (s *Store) positionPath() string { return filepath.Join(s.cfg.StateDir, positionName) }

func (s *Store) createPositionFile() error {
	if err := s.storeIfStale(); err != nil { // the new file would make a stale catalog valid
		return err
	}
	return vfs.WriteFile(s.cfg.FS, s.positionPath(), s.position.encode(), true)
}

// writePosition overwrites the file in place, which needs no space.
func (s *Store) writePosition() error {
	f, err := s.cfg.FS.OpenFile(s.positionPath(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(s.position.encode(), 0); err == nil {
		err = f.Datasync()
	}
	return errors.Join(err, f.Close())
}

// Attach gives the Store its disk, which is at a position. If the Store has not followed the disk to there, and neither
// RecoveryWindow.ExpectSync nor ExpectFakeSync has announced that, all snapshots are dropped. After an error the disk
// must not be written.
func (s *Store) Attach(d Disk, at Zone) error {
	s.change.Lock()
	defer s.change.Unlock()
	if s.closed {
		return os.ErrClosed
	}
	s.position = positions{at, at}
	var unknown []*Snapshot
	detail := fmt.Sprintf("the disk is at %v, and has got there without saving old data", at)
	if len(s.deltas) > 0 {
		sampledPreResyncSnapshot := s.preResyncSnapshot() != nil && s.window.samples != nil && MissingDir(s) == nil
		switch stored, err := vfs.ReadFile(s.cfg.FS, s.positionPath(), 2*sha256.Size); {
		case errors.Is(err, fs.ErrNotExist):
			unknown, detail = s.live(), "an older release has used the disk, or "+err.Error()
		case err != nil:
			unknown, detail = s.live(), err.Error()
		case (s.window.syncs || sampledPreResyncSnapshot) && !s.window.recognises(d):
			unknown, detail = s.live(), otherDisk
		case !s.window.syncs && !bytes.HasPrefix(stored, positionSum(at)) && !bytes.HasSuffix(stored, positionSum(at)):
			unknown = s.live()
		}
	}
	endErr := s.end(unknown, ByOtherDisk, detail)
	pitrErr := s.window.attached(at)
	if err := cmp.Or(endErr, pitrErr); err != nil {
		return err
	}
	if err := s.recordPosition(); err != nil { // a killed process may not have synced the file
		return err
	}
	s.view.Lock()
	defer s.view.Unlock()
	s.disk = d
	return nil
}

// Detach takes the disk from the Store. It returns when no read uses the disk.
func (s *Store) Detach() {
	s.change.Lock()
	defer s.change.Unlock()
	s.window.sampleDisk(true)
	s.view.Lock()
	defer s.view.Unlock()
	s.disk = nil
}

// Move records the next position of the disk, and then calls publish, which makes that known.
func (s *Store) Move(at Zone, publish func() error) error {
	defer s.hurry()()
	s.change.Lock()
	var err error
	if at != s.position.next {
		s.position.next = at
		err = s.recordPosition()
	}
	if err == nil {
		err = s.window.enterLog(at.Log)
	}
	s.change.Unlock()
	if err == nil {
		err = publish()
	}
	if err == nil {
		s.change.Lock()
		s.position.published = at
		s.change.Unlock()
	}
	return err
}

// recordPosition stores the positions if there are snapshots, or else drops these. change is held.
func (s *Store) recordPosition() error {
	if len(s.deltas) == 0 {
		return nil
	}
	if err := s.writePosition(); err != nil {
		return s.end(s.live(), causeOf(err), err.Error())
	}
	return nil
}

// Disown makes the next Attach of the Store in a directory drop all snapshots, because a program without a Store may
// have written the disk.
func Disown(fsys vfs.FS, stateDir string) error {
	err := fsys.Remove(filepath.Join(stateDir, positionName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	syncErr := fsys.SyncDir(stateDir)
	return cmp.Or(err, syncErr)
}
