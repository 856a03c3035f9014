package elapsed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
)

// fileName is the name of the file in local-H: of the tree for Links, of a resource for its Log.
const fileName = "ages"

// A file is a header, the spans, and the CRC-32C of both, in little endian. It is overwritten in place and never synced,
// because an old or damaged file does no harm. Bytes after the checksum are ignored.
type header struct {
	Version uint32
	Spans   uint32
	Boot    [36]byte
	Uptime  time.Duration // when the file was written
	Wall    int64         // the same in nanoseconds since 1970
}

type storedSpan struct {
	Major, Minor int64
	Least, Most  time.Duration // its ages when the file was written
}

const (
	version     = 1
	maxFileSize = 1 << 20
	readTries   = 3 // a reader can meet a write
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// instant is a reading of the clocks of a machine.
type instant struct {
	boot   [36]byte
	uptime time.Duration
	wall   time.Time
}

func present(wall time.Time) instant {
	m := instant{uptime: linux.Uptime(), wall: wall}
	copy(m.boot[:], linux.BootID())
	return m
}

func (t timeline) encode(now instant) []byte {
	stored := make([]storedSpan, len(t))
	for i, s := range t {
		least, most := s.ages(now.uptime)
		stored[i] = storedSpan{s.end.major, s.end.minor, least, most}
	}
	b, _ := binary.Append(nil, binary.LittleEndian, header{version, uint32(len(t)), now.boot, now.uptime, now.wall.UnixNano()})
	b, _ = binary.Append(b, binary.LittleEndian, stored)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decode returns nil if the data is damaged. After a reboot the spans are older by at least the present uptime, and by
// downtime more if the wall clock is right. Their beginnings include downtime, their ends do not.
func decode(data []byte, now instant) (t timeline, downtime time.Duration) {
	var h header
	n, err := binary.Decode(data, binary.LittleEndian, &h)
	end := int64(n) + int64(h.Spans)*int64(binary.Size(storedSpan{}))
	if err != nil || h.Version != version || end+4 > int64(len(data)) ||
		binary.LittleEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return nil, 0
	}
	stored := make([]storedSpan, h.Spans)
	if binary.Read(bytes.NewReader(data[n:end]), binary.LittleEndian, stored) != nil {
		return nil, 0
	}
	written := h.Uptime
	if h.Boot != now.boot || h.Uptime > now.uptime {
		written, downtime = 0, min(Unknown, max(now.uptime, now.wall.Sub(time.Unix(0, h.Wall)))-now.uptime)
	}
	for _, s := range stored {
		t = append(t, span{progress{s.Major, s.Minor}, written - min(Unknown, s.Most+downtime), written - s.Least})
	}
	return t, downtime
}

// File is the place of a timeline.
type File struct {
	FS   vfs.FS
	Path string
	Now  func() time.Time // wall clock
}

func (f File) read() (t timeline, downtime time.Duration) {
	for range readTries {
		data, err := vfs.ReadFile(f.FS, f.Path, maxFileSize)
		if err != nil {
			break
		}
		t, downtime = decode(data, present(f.Now()))
		if t != nil {
			break
		}
	}
	return t, downtime
}

func (f File) write(t timeline) error {
	file, err := f.FS.OpenFile(f.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	if errors.Is(err, fs.ErrNotExist) && f.FS.Mkdir(filepath.Dir(f.Path), 0o700) == nil {
		file, err = f.FS.OpenFile(f.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(t.encode(present(f.Now())), 0)
	return errors.Join(err, file.Close())
}

// savePause returns the shortest time between two writes of a timeline, which keeps them below about 4 KiB a second.
func (t timeline) savePause() time.Duration {
	return time.Second/2 + time.Duration(len(t))*time.Second/128
}
