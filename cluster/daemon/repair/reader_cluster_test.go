package repair

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

const (
	rightLog = "log-000000001-a"
	// The values of version links: the first log, and two logs that continue it.
	version1  = "11111111111111111111111111111111,log-000000001-a,512"
	version2a = "22222222222222222222222222222222,log-000000002-a,512:" + version1
	version2b = "33333333333333333333333333333333,log-000000002-b,512:" + version1
	// differsInFirstBlock is a verdict with wrong content in the first 4096 bytes.
	differsInFirstBlock = "7,different,0,0,odd,7,4096,0,1,0+4096,,"
	blockSize           = 4096
)

// present is the position of all members, unless a test changes that.
var present = logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: 512}

// fake is a member whose disk has the first letter of its name in each byte, so that an answer shows its origin.
type fake struct {
	transport.Handler
	name string

	at      logfile.Position // of its replay
	silent  bool             // it accepts requests, and never answers
	failure error            // its answer to the first requests
	fails   int              // how many these are

	mu       sync.Mutex
	requests []string
}

func (f *fake) fill(ctx context.Context, request string, p []byte) (transport.Position, error) {
	f.mu.Lock()
	f.requests = append(f.requests, request)
	fails := len(f.requests) <= f.fails
	f.mu.Unlock()
	if f.silent {
		<-ctx.Done()
		return transport.Position{}, context.Cause(ctx)
	}
	if fails {
		return transport.Position{}, f.failure
	}
	copy(p, bytes.Repeat([]byte(f.name), len(p)))
	return onWire(f.at), nil
}

func (f *fake) asked() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.requests)
}

func (f *fake) ReadRange(ctx context.Context, _, _ string, _ int64, p []byte) (transport.Position, error) {
	return f.fill(ctx, "range", p)
}

func (f *fake) ReadReplica(ctx context.Context, _, _ string, _ int64, p []byte, since transport.Position) (transport.Position, error) {
	end, err := f.fill(ctx, "replica "+since.Log, p)
	if err != nil || since.Log == blockquery.AnyLog {
		return end, err
	}
	log, err := logfile.ParseName(since.Log)
	if err == nil && !f.at.Reached(logfile.Position{Log: log, Offset: since.Offset}) {
		err = errors.New("replay lags")
	}
	return end, err
}

func (f *fake) ReadForMember(ctx context.Context, _, _ string, _, length int64, _ string) ([]byte, error) {
	at := lineage.LogPoint{Position: f.at}
	answer := blockquery.Answer{From: at, To: at, Data: make([]byte, length)}
	_, err := f.fill(ctx, "member", answer.Data)
	return answer.Encode(), err
}

// cluster has the primary a, and the healthy secondaries b, c and d, each with a server on the loopback interface.
type cluster struct {
	t     *testing.T
	tree  *symlinktree.Tree
	fakes map[string]*fake
	alive map[string]bool
}

func newCluster(t *testing.T) *cluster {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, tree: tree, fakes: make(map[string]*fake), alive: make(map[string]bool)}
	c.set("size=1048576", "primary=a", "actual-a/is-primary=1")
	for _, name := range []string{"a", "b", "c", "d"} {
		c.fakes[name] = &fake{name: name, at: present}
		c.alive[name] = true
		const healthy = "data-H=/H syncstatus-H=1048576 actual-H/is-attached=1 todo-H/attach=1 todo-H/connect=1 todo-H/allow-replay=1 " +
			"replay-H=" + rightLog + ",512,0 version-000000001-H=" + version1 + ":"
		c.set(strings.Fields(strings.ReplaceAll(healthy, "H", name))...)
	}
	return c
}

// set writes links of the form PATH=VALUE, relative to the directory of the resource.
func (c *cluster) set(links ...string) {
	c.t.Helper()
	for _, link := range links {
		name, value, _ := strings.Cut(link, "=")
		if err := c.tree.Set(path.Join("resource-r", name), value); err != nil {
			c.t.Fatal(err)
		}
	}
}

// divergeB lets a and b continue the first log with one of their own.
func (c *cluster) divergeB() {
	c.set("replay-a=log-000000002-a,512,0", "version-000000002-a="+version2a)
	c.set("replay-b=log-000000002-b,512,0", "version-000000002-b="+version2b)
	b := c.fakes["b"]
	b.mu.Lock()
	defer b.mu.Unlock()
	b.at.Log = logfile.Name{Seq: 2, Host: "b"}
}

// start starts the servers, and returns the configuration of a reader on node.
func (c *cluster) start(node string) ReaderConfig {
	secret := transport.NewSecret()
	identity := func(name string) *transport.Identity {
		id, err := transport.NewIdentity(secret, name, filepath.Join(c.t.TempDir(), "key"))
		if err != nil {
			c.t.Fatal(err)
		}
		return id
	}
	quiet := transport.Config{Log: slog.New(slog.DiscardHandler)}
	own := identity(node)
	peers := make(map[string]*transport.Peer)
	for name, f := range c.fakes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			c.t.Fatal(err)
		}
		server := transport.NewServer(identity(name), f, quiet)
		go server.Serve(l)
		peer := transport.NewPeer(own, name, l.Addr().String(), quiet)
		peers[name] = peer
		c.t.Cleanup(func() {
			peer.Close()
			server.Close()
		})
	}
	return ReaderConfig{
		Node: node, Res: "r", Links: c.tree.Snapshot, Retry: time.Millisecond, Timeout: time.Minute,
		Peer:  func(name string) *transport.Peer { return peers[name] },
		Alive: func() map[string]bool { return c.alive },
	}
}

// request asks for the first block at the present position.
func request(purpose Purpose) Request {
	q := Fill(make([]byte, blockSize), 0, present)
	if purpose == ForReadRepair {
		q.Into = nil
	}
	return q
}

// supplier reads a range, and returns the member whose data has arrived; "" if the read has failed.
func supplier(t *testing.T, r *Reader, q Request) (name string, err error) {
	t.Helper()
	err = r.Read(t.Context(), q, func(a Answer) error {
		data := q.Into
		if data == nil {
			data = a.Content.Data
		}
		if !bytes.Equal(data, bytes.Repeat([]byte(a.Member), blockSize)) {
			t.Errorf("the answer of %s has other data", a.Member)
		}
		name = a.Member
		return nil
	})
	return name, err
}
