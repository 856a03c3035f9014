package device

import (
	"errors"
	"io"
	"sync"
	"testing"

	"mars/internal/format/nbdproto"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/extent"
	"mars/internal/sys/inplace"
	"mars/internal/sys/linux"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/pagecache"
	"mars/internal/testkit/testutil"
)

// coldFile takes each range for cold. It calls started before it reads.
type coldFile struct {
	inplace.File
	started func()
}

func (*coldFile) Cold(int64, int) bool { return true }

func (f *coldFile) Start(reads []inplace.Read) {
	f.started()
	f.File.Start(reads)
}

// coldSpace is a servedFile that has nothing in the page cache.
type coldSpace struct {
	*servedFile
	file *coldFile
}

func (coldSpace) TryReadAt([]byte, int64) (bool, error) { return false, nil }

func (s coldSpace) Locate(off, length int64) (inplace.Place, bool) {
	place, ok := s.servedFile.Locate(off, length)
	place.File = s.file
	return place, ok
}

// Cold reads return logged blocks, and an error for a block that gets lost meanwhile. They go on when the memory for
// replies is used up.
func TestColdReads(t *testing.T) {
	testColdReads(t, blocksums.Config{}, func(s *servedFile, block extent.Range) error {
		return s.disk.MarkBadBlocks(extent.Ranges{block})
	})
}

// Cold reads also return an error for a block that fails its checksum.
func TestColdReadsAreChecked(t *testing.T) {
	testColdReads(t, checksumsOnHost(t, 1<<20), func(s *servedFile, block extent.Range) error {
		return errors.Join(s.flip(block.Off), testutil.DropCached(s.path)) // the kernel refuses a cold read of a dirty page
	})
}

// testColdReads reads many blocks at once. It calls spoil for one of them when the first reads start.
func testColdReads(t *testing.T, checksums blocksums.Config, spoil func(*servedFile, extent.Range) error) {
	const reads, block, logged, lostBlock = 200, 4096, 30, 1
	queue := linux.TakeAIOQueue()
	if queue == nil {
		testutil.Skip(t, "the kernel has no AIO")
	}
	queue.Release()
	s := newServedFile(t, func(c *EngineConfig) {
		c.PageCache = pagecache.New(pagecache.MinLimit)
		c.Checksums = checksums
	})
	s.write(logged*block+512, 512, 1)
	must(t, errors.Join(testutil.DropCached(s.path), s.export.Stop(t.Context())))
	testutil.Cached(t, s.path) // skips the test where no read is cold
	place, _ := s.Locate(0, block)
	lose := sync.OnceFunc(func() {
		if err := spoil(s, extent.Range{Off: lostBlock * block, Len: block}); err != nil {
			t.Error(err)
		}
	})
	s.serve(coldSpace{s, &coldFile{place.File, lose}})
	var requests []byte
	for i := range uint64(reads) {
		requests = append(requests, nbdclient.RequestHeader(nbdproto.CmdRead, 0, i, i*block, block)...)
	}
	r := s.connect()
	must(t, r.Send(requests))
	for range reads {
		reply, err := r.ReadReply()
		must(t, err)
		if failed := reply.Errno != 0; failed != (reply.Handle == lostBlock) {
			t.Fatalf("block %d has the errno %d", reply.Handle, reply.Errno)
		} else if failed {
			continue
		}
		got := make([]byte, block)
		_, err = io.ReadFull(r.Conn, got)
		must(t, errors.Join(err, diff(got, s.model[reply.Handle*block:][:block])))
	}
	if s.inPlace.Load() == 0 {
		t.Error("no read was in place")
	}
}
