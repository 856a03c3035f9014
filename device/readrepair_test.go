package device

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// pair is a primary and a replica that read from each other.
type pair struct {
	a, b         *world
	defects      atomic.Pointer[blockquery.Defects]
	requests     atomic.Int64
	apart        atomic.Bool
	inconsistent atomic.Bool
	onTheWay     func(*blockquery.Answer) // nil: nothing happens while an answer travels
}

const pairSize = 128 << 10

func newPair(t *testing.T) *pair { return newPairOf(t, pairSize) }

func newPairOf(t *testing.T, size int64) *pair {
	p := &pair{}
	open := func(host string) *world {
		state := crashfs.New(1)
		tune := func(c *EngineConfig) {
			at, _ := c.Positions.(*memCheckpointer).get()
			c.Lineage = lineage.Open(lineage.Store{FS: state, Path: "/state/local/lineage"}, c.Chain, at.Log, at.Offset > 0)
			if at.Log == name(1, "a") {
				c.Lineage.Expect(at.Log, lineage.Link{})
			}
			c.Host = host
			c.Replicas = partner{p, host, state}
			c.IndexLimit = 64
			c.RetryMax = time.Second
		}
		w := newWorld(t, 1, size, bytes.Repeat([]byte{7}, pairSize), nil)
		w.close()
		w.tune = tune
		w.medium = &medium{FS: w.fs}
		w.open()
		return w
	}
	p.a, p.b = open("a"), open("b")
	p.a.primary()
	must(t, p.b.e.SetReplay(t.Context(), true))
	synctest.Wait()
	return p
}

// partner is the blockquery.ReplicaSource of one host of a pair.
type partner struct {
	*pair
	host  string
	state vfs.FS
}

func (p partner) other() *world {
	if p.host == "a" {
		return p.b
	}
	return p.a
}

func (p partner) Defects() *blockquery.Defects { return p.defects.Load() }

func (p partner) Consistent() bool { return !p.inconsistent.Load() }

func (p partner) RepairedFile() blockquery.File {
	return blockquery.File{FS: p.state, Path: "/state/local/healed"}
}

func (p partner) Read(ctx context.Context, q blockquery.Request, use func(blockquery.Answer) error) error {
	p.requests.Add(1)
	if p.apart.Load() {
		return syscall.EHOSTUNREACH
	}
	since := ""
	if !q.WantsPresent() {
		since = q.Since.String()
	}
	encoded, err := p.other().e.ReadForMember(ctx, q.Off, q.Len, since)
	if err != nil {
		return err
	}
	a, err := blockquery.DecodeAnswer(encoded, q.Len)
	if err != nil {
		return err
	}
	if p.onTheWay != nil {
		p.onTheWay(&a)
	}
	return use(a)
}

func (p partner) ReadLog(_ context.Context, log logfile.Name, r extent.Range, use func(blockquery.LogCopy) error) error {
	if p.apart.Load() {
		return syscall.EHOSTUNREACH
	}
	read := func(off, length int64) []byte {
		data := make([]byte, length)
		n, _ := p.other().chain.ReadAt(log, data, off)
		return data[:n]
	}
	return use(blockquery.LogCopy{Start: read(0, lineage.MaxEncoded), Data: read(r.Off, r.Len)})
}

// follow lets the replica replay the rest of its log, and enter the next one.
func (p *pair) follow() {
	t, at := p.a.t, p.b.e.LogEnd()
	must(t, p.a.flush())
	data := p.a.logBytes(at.Log)
	if end := p.a.e.LogEnd(); end.Log == at.Log {
		data = data[:end.Offset]
	}
	if int64(len(data)) > at.Offset {
		must(t, p.b.chain.AppendRaw(at.Log, at.Offset, data[at.Offset:]))
		_, err := p.b.chain.SyncRaw(at.Log)
		must(t, err)
	}
	testutil.WaitFor(t, time.Minute, "replay", func() bool { return p.b.e.LogEnd().Offset == int64(len(data)) })
	if at.Log != p.a.e.LogEnd().Log {
		must(t, p.b.e.NextLog(name(at.Log.Seq+1, "a")))
	}
}

func (p *pair) read(off, length int64) ([]byte, error) {
	got := make([]byte, length)
	return got, p.a.e.Backend().ReadAt(got, off)
}

func (p *pair) wantRead(want []byte) {
	p.a.t.Helper()
	got, err := p.read(0, int64(len(want)))
	must(p.a.t, err)
	must(p.a.t, diff(got, want))
}

// One request gives the present content, wherever the replica and the disk of the primary are in the logs.
func TestReadFromReplica(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		want := p.a.content()
		p.a.failReads()
		p.onTheWay = func(*blockquery.Answer) { time.Sleep(time.Duration(r.IntN(2)) * 5 * time.Millisecond) } // for writeback
		for i := range 600 {
			switch x := r.IntN(10); {
			case x == 0:
				p.a.rotate()
			case x < 5 && i%300 > 120: // before that, the lag outgrows the index
				p.follow()
			default:
				op := randomOp(r, pairSize, 8192, 512)
				must(t, p.a.e.Submit(ops(op)))
				apply(want, &op)
			}
			p.wantRead(want)
		}
		if n, repaired := p.requests.Load(), p.a.e.Counters().HealedBytes; n != 600 || repaired != 0 {
			t.Errorf("%d requests for 600 reads, and %d bytes rewritten on a failed disk", n, repaired)
		}
	})
}

func TestReadFromReplicaOfOtherHistory(t *testing.T) {
	change := func(f func(*blockquery.Answer)) func(*pair) { return func(p *pair) { p.onTheWay = f } }
	bypass := func(p *pair) {
		must(p.a.t, p.a.e.StartBypass(context.Background(), name(4, "a"), func() error { return nil }))
	}
	for what, prepare := range map[string]func(*pair){
		"another log of that name": change(func(a *blockquery.Answer) { a.From.ID++ }),
		"beyond the end of a log":  change(func(a *blockquery.Answer) { a.To.Offset += 1 << 20 }),
		"a log of another node":    change(func(a *blockquery.Answer) { a.To.Position = logfile.Position{Log: name(2, "c"), Offset: 8} }),
		"emergency mode":           bypass,
		"before a gap":             func(p *pair) { bypass(p); must(p.a.t, p.a.e.StartLogging(name(4, "a"))) },
		"a deleted log":            func(p *pair) { must(p.a.t, p.a.chain.Remove(name(1, "a"))) },
		"a full sync":              func(p *pair) { must(p.a.t, p.b.e.diskWriter.BeginSync(0)) },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				must(t, p.a.e.Submit(ops(write(0, 1, 4096))))
				p.follow()
				must(t, p.a.e.Submit(ops(write(0, 2, 4096))))
				p.a.rotate()
				must(t, p.a.e.WriteBack(t.Context()))
				prepare(p)
				p.a.failReads()
				_, err := p.read(0, 4096)
				wantErr(t, err, syscall.EIO, "no replica has the data")
			})
		})
	}
}

func TestReadFromReplicaWhileDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		want := p.a.content()
		p.a.hang(crashfs.OpRead)
		for _, limit := range []time.Duration{longestRequest, 0} {
			must(t, within(t, limit, func() error { p.wantRead(want); return nil }))
		}
	})
}

// A wrong block comes from the replica until it is written. The right ones beside it need the replica only once.
func TestReadFromReplicaReplacesWrongBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		want := p.a.content()
		_, err := p.a.disk.WriteAt([]byte("rot"), 5000)
		must(t, err)
		wrong := extent.Ranges{{Len: 64 << 10}}
		p.defects.Store(&blockquery.Defects{Suspect: wrong, Wrong: wrong})
		p.onTheWay = func(a *blockquery.Answer) { a.To.Offset = 1 << 20 }
		_, err = p.read(4096, 4096)
		wantErr(t, err, syscall.EIO, "a scrub has found")
		must(t, p.a.e.Submit(ops(write(0, 7, 4096))))
		must(t, p.a.e.WriteBack(t.Context()))
		p.wantRead(want[:4096]) // an overwritten block needs no replica
		p.onTheWay = nil
		p.wantRead(want)
		time.Sleep(time.Second)
		p.settle(write(4096, 7, 4096))
		p.wantRead(want)
		must(t, diff(p.a.diskContent(), want))
		if c := p.a.e.Counters(); c.ReplicaReads != 1 || c.HealedBytes != 0 {
			t.Errorf("%d reads from the replica and %d bytes healed, want 1 and 0", c.ReplicaReads, c.HealedBytes)
		}
	})
}

// Clients get the content of the replica, and a forced repair still finds that of the disk.
func TestReadSparesBlockForRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		want := p.a.content()
		_, err := p.a.disk.WriteAt([]byte("fsck"), 5000)
		must(t, err)
		edited := p.a.content()
		wrong := extent.Ranges{{Len: 64 << 10}}
		p.defects.Store(&blockquery.Defects{Suspect: wrong, Wrong: wrong})
		for range 2 {
			p.wantRead(want)
			time.Sleep(time.Second) // fake time: until a repair would have ended
		}
		must(t, diff(p.a.content(), edited))
	})
}
