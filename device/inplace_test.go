package device

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/format/blockquery"
	"mars/internal/format/nbdproto"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/inplace"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

const (
	servedSize = 4 << 20
	largeRead  = 320 << 10
)

// servedFile is a primary on a real file with random content, and its export. Its replica cannot be reached.
type servedFile struct {
	Backend
	t       *testing.T
	export  *Export
	path    string
	model   []byte
	replica pair

	inPlace atomic.Int64           // reads that clients have got in place
	located atomic.Pointer[func()] // is called once, when a range has been located
}

func newServedFile(t *testing.T, tune func(*EngineConfig)) *servedFile {
	s := &servedFile{t: t, model: make([]byte, servedSize)}
	s.replica.apart.Store(true)
	record := badblocks.Config{FS: vfs.OS, Path: t.TempDir() + "/lost", Changed: func() {}}
	s.Engine, s.path = fileEngine(t, servedSize, func(c *EngineConfig) {
		c.Replicas = partner{&s.replica, "a", crashfs.New(1)}
		must(t, c.Disk.TrackBadBlocks(record))
		if tune != nil {
			tune(c)
		}
	})
	if _, ok := s.disk.Locate(extent.Range{Len: 4096}); !ok {
		testutil.Skip(t, "the file system of the temporary directory allows no reads in place")
	}
	fill(rand.New(rand.NewPCG(1, 2)), s.model)
	_, err := s.disk.WriteAt(s.model, 0)
	must(t, err)
	s.serve(s)
	return s
}

func (s *servedFile) serve(space Space) {
	server := nbd.Config{Log: slog.New(slog.DiscardHandler), DrainTimeout: time.Millisecond, MaxInFlightBytes: 512 << 10}
	export, err := OpenExport(ExportConfig{Space: space, Resource: "r", Dir: testutil.MemoryDir(s.t), Config: server})
	must(s.t, err)
	s.t.Cleanup(func() { export.Stop(context.Background()) })
	s.export = export
}

func (s *servedFile) Locate(off, length int64) (inplace.Place, bool) {
	place, ok := s.Backend.Locate(off, length)
	place.Counter = s
	if located := s.located.Swap(nil); located != nil {
		(*located)()
	}
	return place, ok
}

func (s *servedFile) CountRead(int64) { s.inPlace.Add(1) }

func (s *servedFile) write(off, length int64, value byte) {
	op := nbd.Op{Off: off, Len: length, Data: bytes.Repeat([]byte{value}, int(length))}
	apply(s.model, &op)
	must(s.t, s.Submit([]nbd.Op{op}))
}

// connect returns a client that gets simple replies.
func (s *servedFile) connect() *nbdclient.Raw {
	r, err := nbdclient.DialRaw(s.t.Context(), "unix", s.export.Path())
	must(s.t, err)
	s.t.Cleanup(func() { r.Close() })
	r.Conn.SetDeadline(time.Now().Add(testutil.Timeout))
	_, err = r.Go("r", false)
	must(s.t, err)
	return r
}

// beginRead sends a large read of the start of the device, and receives the header of its reply.
func (s *servedFile) beginRead() (data io.Reader, errno uint32) {
	r := s.connect()
	must(s.t, r.Send(nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, largeRead)))
	reply, err := r.ReadReply()
	must(s.t, err)
	return io.LimitReader(r.Conn, largeRead), reply.Errno
}

func TestInPlaceOnlyWithoutLoggedBlocks(t *testing.T) {
	const logged = 3 << 20
	s := newServedFile(t, nil)
	s.write(logged, largeRead, 1)
	if _, ok := s.Locate(logged, 4096); ok {
		t.Error("a range inside one logged record has a place")
	}
	c, err := nbdclient.Dial(t.Context(), nbdclient.Options{Network: "unix", Address: s.export.Path()})
	must(t, err)
	defer c.Close()
	for _, r := range []struct{ off, length, inPlace int64 }{
		{0, 1 << 20, 1}, {513, logged - 513, 1}, {logged + largeRead, largeRead, 1},
		{logged - largeRead + 1, largeRead, 0}, {logged, largeRead, 0}, {0, 4096, 0},
	} {
		got := make([]byte, r.length)
		must(t, c.Read(t.Context(), got, r.off))
		must(t, diff(got, s.model[r.off:][:r.length]))
		if n := s.inPlace.Swap(0); n != r.inPlace {
			t.Errorf("%+v: %d reads in place", r, n)
		}
	}
}

// The page cache would try a recorded bad sector again, also for the other sectors of its block.
func TestInPlaceAvoidsBadBlocks(t *testing.T) {
	s := newServedFile(t, nil)
	s.disk.NoteBadBlocks(extent.Range{Off: 512, Len: 512})
	for off, want := range map[int64]bool{0: false, 512: false, 4096: true} {
		if _, got := s.Locate(off, 512); got != want {
			t.Errorf("the sector at %d has a place: %v", off, got)
		}
	}
}

// A defect at the end of a large read gives an error reply, also if it comes up after the range was located.
func TestInPlaceErrorsPrecedeReply(t *testing.T) {
	last := extent.Ranges{{Off: largeRead - 4096, Len: 4096}}
	for name, damage := range map[string]func(*servedFile) error{
		"lost":      func(s *servedFile) error { return s.disk.MarkBadBlocks(last) },
		"truncated": func(s *servedFile) error { return os.Truncate(s.path, last[0].Off) },
		"truncated and grown": func(s *servedFile) error {
			if err := os.Truncate(s.path, last[0].Off); err != nil {
				return err
			}
			s.DiskSize()
			return os.Truncate(s.path, servedSize)
		},
		"wrong": func(s *servedFile) error {
			s.replica.defects.Store(&blockquery.Defects{Suspect: last, Wrong: last})
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServedFile(t, nil)
			s.located.Store(new(func() {
				if err := damage(s); err != nil {
					t.Error(err)
				}
			}))
			for _, when := range []string{"during", "before"} {
				if _, errno := s.beginRead(); errno != nbdproto.EIO {
					t.Errorf("a defect from %s the read gives the errno %d", when, errno)
				}
			}
		})
	}
}

// A client that stalls in a reply delays neither writeback nor other readers, and gets only bytes that the device has
// had since its request.
func TestInPlaceStalledReaderUnderOverwrites(t *testing.T) {
	s := newServedFile(t, nil)
	var readers []io.Reader
	const versions = 4
	for version := range byte(versions) {
		s.write(0, largeRead, version)
		must(t, s.WriteBack(t.Context()))
		data, _ := s.beginRead()
		readers = append(readers, data)
	}
	if n := s.inPlace.Load(); n != versions {
		t.Errorf("%d of %d reads are in place", n, versions)
	}
	for oldest, data := range readers {
		got := make([]byte, largeRead)
		_, err := io.ReadFull(data, got)
		must(t, err)
		for off, version := range got {
			if int(version) < oldest || version >= versions {
				t.Fatalf("a read after version %d has version %d at %d", oldest, version, off)
			}
		}
	}
}

// A stalled client does not keep its export from ending, and cannot complete its read with what the disk gets then.
func TestInPlaceStalledReaderAfterExport(t *testing.T) {
	s := newServedFile(t, nil)
	data, _ := s.beginRead()
	must(t, s.export.Stop(t.Context()))
	_, err := s.disk.WriteAt(make([]byte, largeRead), 0)
	must(t, err)
	got := make([]byte, largeRead)
	if _, err := io.ReadFull(data, got); err == nil {
		must(t, diff(got, s.model[:largeRead]))
	}
}

// A live handover keeps the connection of a stalled client. Its read completes, unless the disk can go back in time.
func TestInPlaceStalledReaderAfterHandover(t *testing.T) {
	older := bytes.Repeat([]byte{7}, servedSize)
	for _, event := range []string{"nothing", "sync", "detach"} {
		t.Run(event, func(t *testing.T) {
			s := newServedFile(t, nil)
			data, _ := s.beginRead()
			must(t, s.StopLogging(t.Context()))
			switch event {
			case "sync":
				source := newWorld(t, 1, servedSize, older, nil)
				source.primary()
				_, err := s.FullSync(t.Context(), asked(&engineSource{e: source.e}), nil, 0, servedSize, func(SyncProgress) {})
				must(t, err)
			case "detach":
				must(t, errors.Join(s.Close(), s.disk.Close()))
				image, err := os.OpenFile(s.path, os.O_WRONLY, 0)
				must(t, err)
				_, err = image.Write(older)
				must(t, errors.Join(err, image.Close()))
			}
			got := make([]byte, largeRead)
			_, err := io.ReadFull(data, got)
			if event != "nothing" && errors.Is(err, io.ErrUnexpectedEOF) {
				return
			}
			must(t, err)
			must(t, diff(got, s.model[:largeRead]))
		})
	}
}

var inPlaceMutants = mutants.Group{
	Run:       "^TestInPlace",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "a logged range has a place", In: "device.Backend.Locate", Old: "first.Log != nil", New: "(OLD && false)"},
		{Name: "only the start of a range counts", In: "device.Backend.Locate", Old: "first.Len < length", New: "(OLD && false)"},
		{Name: "a distrusted range has a place", In: "device.Backend.Locate", Old: "b.doubts(&first)", New: "(OLD && false)"},
		{Name: "a reply outlasts a sync", In: "disk.Writer.BeginSync", Old: "w.dev.revokeSplices()", New: "if false { OLD }"},
		{Name: "a reply outlasts its disk", In: "disk.backing.closeBlocking", Old: "d.spliced.Revoke()", New: "if false { OLD }"},
	},
}
