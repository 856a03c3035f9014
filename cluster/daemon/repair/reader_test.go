package repair

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/lineage"
	"mars/logfile"
	"mars/transport"
)

// short is the Timeout of the tests that wait for it.
const short = 200 * time.Millisecond

// The node d reads from b, unless that has a fault which matters for the purpose. Then it reads from c. The primary is
// unreachable, so that all purposes have the same choice.
func TestChoice(t *testing.T) {
	links := func(links ...string) func(*cluster) { return func(c *cluster) { c.set(links...) } }
	// Each cell has the supplier while c is reachable, and then the supplier without c. A dash stands for none.
	for name, row := range map[string]struct {
		fault              func(*cluster)
		readRepair, resync string
	}{
		"healthy":               {links(), "bb", "bb"},
		"wrong here":            {links("verified-b=" + differsInFirstBlock), "c-", "c-"},
		"wrong elsewhere":       {links("verified-b=7,different,0,0,odd,7,4096,0,1,8192+4096,,"), "cb", "cb"},
		"backup node":           {links("../todo-global/backup-b=r"), "c-", "c-"},
		"unconfirmed":           {links("actual-b/unconfirmed=1"), "c-", "c-"},
		"inconsistent":          {links("syncstatus-b=0"), "cb", "c-"},
		"closed":                {links("actual-b/is-attached=0"), "cb", "c-"},
		"diverged":              {(*cluster).divergeB, "bb", "c-"},
		"paused":                {links("todo-b/allow-replay=0"), "cb", "cb"},
		"lags by its link":      {links("replay-b=" + rightLog + ",256,0"), "cb", "cb"},
		"lags behind this node": {func(c *cluster) { c.fakes["b"].at.Offset = 256 }, "bb", "c-"},
		"unreachable":           {func(c *cluster) { c.alive["b"] = false }, "c-", "c-"},
		"read error":            {func(c *cluster) { c.fakes["b"].failure, c.fakes["b"].fails = syscall.EIO, 99 }, "c-", "c-"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.alive["a"] = false
			row.fault(c)
			cfg := c.start("d")
			for purpose, want := range map[Purpose]string{ForReadRepair: row.readRepair, ForResync: row.resync} {
				cfg.Primary = ""
				if purpose == ForResync {
					cfg.Primary = "a"
				}
				got := ""
				for _, c.alive["c"] = range []bool{true, false} {
					from, _ := supplier(t, NewReader(purpose, cfg), request(purpose))
					got += cmp.Or(from, "-")
				}
				if got != want {
					t.Errorf("purpose %d reads from %q, want %q", purpose, got, want)
				}
			}
		})
	}
}

// The engine splits a range after EIO, so that it gets the parts that a wrong copy has right.
func TestWrongContentIsReadError(t *testing.T) {
	c := newCluster(t)
	c.alive = map[string]bool{"b": true}
	c.set("verified-b=" + differsInFirstBlock)
	_, err := supplier(t, NewReader(ForReadRepair, c.start("a")), request(ForReadRepair))
	if !errors.Is(err, syscall.EIO) || len(c.fakes["b"].asked()) > 0 {
		t.Errorf("%v after the requests %q, want EIO without a request", err, c.fakes["b"].asked())
	}
}

func TestResyncNeverAsksItsPrimary(t *testing.T) {
	c := newCluster(t)
	c.fakes["b"].at.Offset = 1024
	cfg := c.start("d")
	cfg.Primary = "a"
	var got Answer
	err := NewReader(ForResync, cfg).Read(t.Context(), request(ForResync), func(a Answer) error {
		got = a
		return nil
	})
	if err != nil || got.Member != "b" || got.End != c.fakes["b"].at {
		t.Errorf("%+v, %v; want the answer of b with its position", got, err)
	}
	if asked := c.fakes["b"].asked(); len(asked) != 1 {
		t.Errorf("requests %q, want one", asked)
	}
}

// A member whose answer the caller refuses gives way to the next one, which is asked first from then on.
func TestRefusedAnswer(t *testing.T) {
	c := newCluster(t)
	c.alive["a"] = false
	cfg := c.start("d")
	cfg.Primary = "a"
	r := NewReader(ForResync, cfg)
	for range 2 {
		q := request(ForResync)
		err := r.Read(t.Context(), q, func(Answer) error {
			if q.Into[0] != 'c' {
				return errors.New("wrong digest")
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if asked := c.fakes["b"].asked(); len(asked) != 1 {
		t.Errorf("b has got the requests %q, want one", asked)
	}
}

func TestSilentMember(t *testing.T) {
	c := newCluster(t)
	c.fakes["b"].silent = true
	cfg := c.start("a")
	if from, err := supplier(t, NewReader(ForReadRepair, cfg), request(ForReadRepair)); from == "" || from == "b" {
		t.Errorf("the read comes from %q: %v; want another member than b", from, err)
	}
}

// Only a read of a client tries a member that seems unreachable.
func TestClientTriesUnreachableMember(t *testing.T) {
	c := newCluster(t)
	clear(c.alive)
	q := request(ForReadRepair)
	q.Since = lineage.LogPoint{}
	if from, err := supplier(t, NewReader(ForReadRepair, c.start("a")), q); from == "" {
		t.Error(err)
	}
}

func TestBusyMember(t *testing.T) {
	for purpose, want := range map[Purpose]string{ForReadRepair: "b", ForResync: ""} {
		c := newCluster(t)
		c.alive = map[string]bool{"b": true}
		c.fakes["b"].failure, c.fakes["b"].fails = transport.ErrBusy, 3
		cfg := c.start("d")
		cfg.Primary = "a"
		if from, err := supplier(t, NewReader(purpose, cfg), request(purpose)); from != want {
			t.Errorf("purpose %d reads from %q: %v; want %q", purpose, from, err, want)
		}
	}
}

// ReadFrom either fills the buffer, or excludes its member.
func TestReadFrom(t *testing.T) {
	failing := func(err error) func(*fake) { return func(f *fake) { f.failure, f.fails = err, 2 } }
	replays := func(host string) func(*fake) { return func(f *fake) { f.at.Log = logfile.Name{Seq: 2, Host: host} } }
	for name, row := range map[string]struct {
		purpose  Purpose
		fault    func(*fake)
		succeeds bool
	}{
		"busy neighbour":           {ForNeighbour, failing(transport.ErrBusy), true},
		"uninformed neighbour":     {ForNeighbour, failing(fs.ErrPermission), true},
		"neighbour cannot read":    {ForNeighbour, failing(syscall.EIO), false},
		"silent neighbour":         {ForNeighbour, func(f *fake) { f.silent = true }, false},
		"voter fails briefly":      {ForScrubRepair, failing(syscall.EIO), true},
		"voter in a later log":     {ForScrubRepair, replays("a"), true},
		"voter of another primary": {ForScrubRepair, replays("c"), false},
		"voter keeps lagging":      {ForScrubRepair, func(f *fake) { f.at.Offset = 256 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			row.fault(c.fakes["b"])
			cfg := c.start("a")
			if !row.succeeds {
				cfg.Timeout = short
			}
			r := NewReader(row.purpose, cfg)
			q := request(row.purpose)
			err := r.ReadFrom(t.Context(), "b", q)
			if (err == nil) != row.succeeds || (r.Failure("b") == nil) != row.succeeds {
				t.Fatalf("error %v, exclusion %v; want success: %v", err, r.Failure("b"), row.succeeds)
			}
			if row.succeeds && q.Into[0] != 'b' {
				t.Error("the data of b has not arrived")
			}
		})
	}
}

// An excluded member gets no request. A neighbour comes back after six timeouts, and a voter never.
func TestExclusion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errFailed := errors.New("failed")
		for purpose, ends := range map[Purpose]bool{ForNeighbour: true, ForScrubRepair: false} {
			reports := 0
			r := NewReader(purpose, ReaderConfig{Timeout: time.Second, Excluded: func(string, error) { reports++ }})
			r.Exclude("b", errFailed)
			time.Sleep(6*time.Second - 1)
			r.Exclude("b", errors.New("failed again"))
			if err := r.ReadFrom(t.Context(), "b", request(purpose)); err != errFailed || reports != 1 || r.Failure("c") != nil {
				t.Errorf("purpose %d: %v after %d reports, want the first failure, once, and only for b", purpose, err, reports)
			}
			time.Sleep(time.Nanosecond)
			if err := r.Failure("b"); (err == nil) != ends {
				t.Errorf("purpose %d after six timeouts: %v", purpose, err)
			}
		}
	})
}

func TestCancelledReadExcludesNobody(t *testing.T) {
	r := NewReader(ForNeighbour, newCluster(t).start("a"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.ReadFrom(ctx, "b", request(ForNeighbour)); err == nil || r.Failure("b") != nil {
		t.Errorf("error %v, exclusion %v; want only an error", err, r.Failure("b"))
	}
}

// objector is a Supervisor that objects to each attempt, and allows three.
type objector struct{ attempts int }

var errObjection = errors.New("objection")

func (o *objector) Ready() error {
	o.attempts++
	return errObjection
}

func (o *objector) Again() bool { return o.attempts < 3 }

func TestSupervisor(t *testing.T) {
	c := newCluster(t)
	supervisor := &objector{}
	q := request(ForScrubRepair)
	q.Supervisor = supervisor
	err := NewReader(ForScrubRepair, c.start("a")).ReadFrom(t.Context(), "b", q)
	if asked := c.fakes["b"].asked(); !errors.Is(err, errObjection) || supervisor.attempts != 3 || len(asked) > 0 {
		t.Errorf("%v after %d attempts and the requests %q; want the objection after 3, and no request", err, supervisor.attempts, asked)
	}
}
