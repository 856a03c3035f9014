package pagecache

import (
	"math"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func takeAll(b *Budget) (all []*Buffer) {
	for buf := TakeBuffer(b); buf != nil; buf = TakeBuffer(b) {
		all = append(all, buf)
	}
	return all
}

func TestBuffersAreReusedAndReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(8 * mib)
		all := takeAll(b)
		if got := len(all) * len(all[0].Bytes); got != 4*mib {
			t.Errorf("the buffers have %d bytes, want half of the limit", got)
		}
		for _, buf := range all {
			buf.Free()
		}
		reused := TakeBuffer(b)
		if reused != all[len(all)-1] {
			t.Error("the buffer that was freed last is not the next one")
		}
		time.Sleep(3 * spareTime)
		if got := BufferBytes(b); got != BufferSize(b) {
			t.Errorf("%d bytes remain, want one buffer", got)
		}
		clear(reused.Bytes) // it is still mapped
		reused.Free()
		time.Sleep(3 * spareTime)
		if got := BufferBytes(b); got != 0 {
			t.Errorf("%d bytes remain, want none", got)
		}
	})
}

func TestBuffersTakeThePlaceOfPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recorder
		b := New(16 * mib)
		r.open(b, Disk, "disk").Add(0, 8*mib)
		r.open(b, Log, "log").Add(0, 8*mib)
		takeAll(b)
		synctest.Wait()
		logs := b.queues[Log].bytes
		disks := b.queues[Disk].bytes
		if logs != 4*mib || disks != 4*mib {
			t.Errorf("logs keep %d MiB and disks %d MiB, want 4 each", logs/mib, disks/mib)
		}
	})
}

func TestBuffersFitTheMemory(t *testing.T) {
	if got := New(1 << 60).buffers.limit; got <= 0 || got > usableMemory()/16 {
		t.Errorf("buffers may take %d of %d bytes", got, usableMemory())
	}
}

func TestCgroupMemory(t *testing.T) {
	for _, c := range []struct {
		name, groups string
		files        map[string]string
		want         int64
	}{
		{"no limit", "0::/a\n", map[string]string{"a/memory.max": "max\n"}, math.MaxInt64},
		{"a container", "0::/\n", map[string]string{"memory.max": "300\n"}, 300},
		{"a slice", "0::/a/b\n", map[string]string{"a/b/memory.max": "300\n", "a/memory.high": "200\n"}, 200},
		{"version 1", "5:cpu:/\n4:memory:/a\n", map[string]string{"memory/a/memory.limit_in_bytes": "100\n"}, 100},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for name, text := range c.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupMemory(root); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", c.name, got, c.want)
		}
	}
}
