package e2e

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"mars/internal/testkit/schematest"
	"mars/internal/testkit/testutil"
)

// bin is the directory of the programs under test. They have the race detector if the tests have it.
var bin string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) (code int) {
	dir, err := os.MkdirTemp("", "mars-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	bin = filepath.Join(dir, "bin")
	// The scenarios mostly wait, so more of them run than there are processors.
	flags, parallel := []string(nil), 5
	if testutil.Race() {
		flags, parallel = []string{"-race"}, 3
	}
	if err := build(bin, flags...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	testutil.ParallelTests(parallel)
	code = m.Run()
	if left := leftovers(); len(left) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: the tests have not removed:\n%s\n", strings.Join(left, "\n"))
		return 1
	}
	return code
}

// leftovers returns processes of our binaries that still run, and loop devices, mounts and network namespaces of these
// tests.
func leftovers() []string {
	var left []string
	procs, _ := filepath.Glob("/proc/[0-9]*/exe")
	for _, p := range procs {
		if exe, err := os.Readlink(p); err == nil && strings.HasPrefix(exe, bin) {
			left = append(left, "process "+filepath.Base(filepath.Dir(p))+" "+exe)
		}
	}
	loops, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, l := range loops {
		if b, err := os.ReadFile(l); err == nil && strings.Contains(string(b), workPrefix+strconv.Itoa(os.Getpid())+"-") {
			left = append(left, "loop device "+l+" of "+strings.TrimSpace(string(b)))
		}
	}
	for _, l := range containerLoops.list {
		if l.lost() {
			left = append(left, "loop device /dev/"+l.name+" of "+l.file+" in a container")
		}
	}
	own := workPrefix + strconv.Itoa(os.Getpid()) + "-"
	if b, err := os.ReadFile("/proc/self/mounts"); err == nil {
		for line := range strings.Lines(string(b)) {
			if strings.Contains(line, own) {
				left = append(left, "mount "+strings.TrimSpace(line))
			}
		}
	}
	spaces, _ := filepath.Glob("/run/netns/me2e" + strconv.Itoa(os.Getpid()) + "-*")
	return append(left, spaces...)
}

// workPrefix starts the name of every working directory; the pid follows. It is short because the paths of unix sockets
// are limited.
const workPrefix = "me2e-"

// seeded returns a generator whose seed is printed.
func seeded(t testing.TB) *rand.Rand {
	seed := testutil.Seed(t)
	return rand.New(rand.NewPCG(seed, 1))
}

// workDir creates a directory that is removed with the test.
func workDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", workPrefix+strconv.Itoa(os.Getpid())+"-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && os.Getenv("MARS_E2E_KEEP") != "" {
			t.Logf("kept %s", dir)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// Cluster is a set of nodes.
type Cluster struct {
	t     testing.TB
	dir   string
	Nodes []*Node
	net   *network // nil with loopback addresses
	opt   clusterOptions

	cure   func() // removes the cause of a trouble; an operator does so after a command that why advises has shown it
	verify func() // checks the data after the trouble has ended
}

type clusterOptions struct {
	netns bool
	args  []string // further arguments of every marsd
	apart bool     // only directories, no cluster and no marsd
	mars  []int64  // size of the filesystem for each node's /mars; 0 = a directory
}

// Option is an option of NewCluster.
type Option func(*clusterOptions)

// WithNetwork puts every node into a network namespace of its own, so that connections can be cut and throttled.
func WithNetwork() Option { return func(o *clusterOptions) { o.netns = true } }

// WithArgs adds arguments to every marsd.
func WithArgs(args ...string) Option {
	return func(o *clusterOptions) { o.args = append(o.args, args...) }
}

// Apart creates nodes that are not in a cluster and do not run.
func Apart() Option { return func(o *clusterOptions) { o.apart = true } }

// WithMars gives the /mars of each node a filesystem of the given size; 0 = a directory.
func WithMars(bytes ...int64) Option {
	return func(o *clusterOptions) { o.mars = bytes }
}

// NewCluster creates a cluster of n running nodes hosta, hostb, ... that know each other. The end of the test stops and
// removes it.
func NewCluster(t testing.TB, n int, opts ...Option) *Cluster {
	t.Helper()
	testutil.DependOnSources()
	c := &Cluster{t: t, dir: workDir(t)}
	for _, o := range opts {
		o(&c.opt)
	}
	var addrs []string
	if c.opt.netns {
		c.net = newNetwork(t, n)
		addrs = c.net.addrs
	} else {
		addrs = loopbackAddrs(t, n)
	}
	for i, addr := range addrs {
		node := newNode(c, i, addr)
		c.Nodes = append(c.Nodes, node)
		if i < len(c.opt.mars) && c.opt.mars[i] > 0 {
			smallFS(t, node.Root(), c.opt.mars[i])
		}
	}
	t.Cleanup(c.end)
	if !c.opt.apart {
		c.form()
	}
	return c
}

// form joins the nodes to one cluster and starts them.
func (c *Cluster) form() {
	c.t.Helper()
	a := c.Nodes[0]
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	for _, b := range c.Nodes[1:] {
		b.copySecret(a)
		b.Start()
		b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	}
	for _, b := range c.Nodes {
		b.WaitFor("knows the addresses of all nodes", func() bool {
			for _, o := range c.Nodes {
				if b.Link("ips/ip-"+o.Name) != o.Addr {
					return false
				}
			}
			return true
		})
	}
}

// loopbackAddrs returns loopback addresses whose standard ports are free.
func loopbackAddrs(t testing.TB, n int) (list []string) {
	t.Helper()
	for range 254 {
		addr := testutil.Loopback()
		if portsFree(addr) {
			if list = append(list, addr); len(list) == n {
				return list
			}
		}
	}
	t.Fatal("no free loopback addresses")
	return nil
}

func portsFree(addr string) bool {
	for _, port := range []string{"7777", "7778"} {
		l, err := net.Listen("tcp", net.JoinHostPort(addr, port))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}

// end stops all daemons and checks their trees and logs.
func (c *Cluster) end() {
	for _, n := range c.Nodes {
		n.closesDeletedLogs()
	}
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Add(1)
		go func() { defer wg.Done(); n.end() }()
	}
	wg.Wait()
	for _, n := range c.Nodes {
		schematest.Check(n.t, n.Root())
		n.checkLog()
	}
	if c.net != nil {
		c.net.remove()
	}
}
