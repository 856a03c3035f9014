package logfile

import (
	"os"
	"testing"

	"mars/internal/sys/pagecache"
	"mars/internal/testkit/testutil"
)

// Only pages that the chain has synced are dropped. Pages whose write has failed look as clean as the second half here.
func TestDropsOnlyDurablePages(t *testing.T) {
	const half = 4 << 20
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := OpenChain(nil, t.TempDir())
	must(err)
	defer c.Close()
	c.LimitCache(pagecache.New(1 << 30))
	name, data := Name{Seq: 1, Host: "a"}, make([]byte, half)
	must(c.AppendRaw(name, 0, data))
	_, err = c.SyncRaw(name)
	must(err)
	must(c.AppendRaw(name, half, data))
	f, err := os.Open(c.path(name))
	must(err)
	defer f.Close()
	must(f.Sync())

	c.dropCached(name, 0, 2*half)
	if got := testutil.Cached(t, c.path(name)); got != half {
		t.Errorf("%d bytes are cached, want the %d that are not durable", got, half)
	}
	_, err = c.SyncRaw(name)
	must(err)
	restarted, err := OpenChain(nil, c.dir)
	must(err)
	defer restarted.Close()
	restarted.LimitCache(pagecache.New(1 << 30))
	_, err = restarted.Durable(name)
	must(err)
	restarted.dropCached(name, 0, 2*half)
	if got := testutil.Cached(t, c.path(name)); got != half {
		t.Errorf("%d bytes are cached, want the %d that the next process has found", got, half)
	}
	c.dropCached(name, 0, 2*half)
	if got := testutil.Cached(t, c.path(name)); got != 0 {
		t.Errorf("%d bytes are cached after the sync", got)
	}
}
