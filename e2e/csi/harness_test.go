//go:build e2e

// Package csi runs marscsi and marsd on three nodes, with a CSI client in the place of Kubernetes.
package csi_test

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"mars/cluster/admin"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

const timeout = 2 * time.Minute

// bin is the directory of the programs. If it is set, the tests are in namespaces or a virtual machine of their own.
var bin = os.Getenv("MARS_CSI_BIN")

// isolated runs its arguments in new namespaces, with which all processes and mounts end, and then removes the programs.
// It drops the copies of the mounts of other tests, which would keep their devices in use.
const isolated = `trap 'rm -r $MARS_CSI_BIN' EXIT
unshare --mount --net --pid --fork --kill-child --mount-proc sh -c '
	findmnt -rn -o TARGET | grep -E "^(${TMPDIR:-/tmp}|/var/tmp)/" | xargs -r umount -lq
	ip link set lo up && "$@"; exit $?' sh "$@"`

func TestMain(m *testing.M) {
	_, lookErr := exec.LookPath("ip")
	canIsolate := os.Geteuid() == 0 && lookErr == nil
	if bin == "" && canIsolate {
		dir, err := os.MkdirTemp("", "mars-csi-")
		if err == nil {
			err = realnode.Build(dir, nil, realnode.Marsd, "mars/cmd/marscsi")
		}
		if err == nil {
			os.Setenv("MARS_CSI_BIN", dir)
			err = syscall.Exec("/bin/sh", append([]string{"sh", "-ec", isolated, "sh"}, os.Args...), os.Environ())
		}
		os.RemoveAll(dir)
		panic(err)
	}
	m.Run()
}

// kernelNBD reports whether the block devices come from the NBD driver, and not from FUSE.
func kernelNBD() bool { return os.Getenv("MARS_CSI_NBD") != "" }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// process is a program that a test can kill and start again. Its children end with it, as in a container.
type process struct {
	*realnode.Process
	t       testing.TB
	log     realnode.Log
	command func() *exec.Cmd
	env     []string // additional environment
}

func (p *process) start() {
	cmd := p.command()
	cmd.Env, cmd.SysProcAttr = append(cmd.Environ(), p.env...), &syscall.SysProcAttr{Setpgid: true}
	started, err := realnode.Start(cmd, p.log)
	must(p.t, err)
	p.Process = started
}

func (p *process) restart() { p.Kill(); p.start() }

// cluster has the nodes a and b with a pool each, and the controller on a third node without one.
type cluster struct {
	csi.ControllerClient
	t          testing.TB
	dir        string
	a, b, c    *node
	controller *process
	objects    sync.Map     // the answers of the Kubernetes API, by the name of the object or the selector of the list
	changes    testutil.Log // its other requests, as lines METHOD NAME BODY
	env        []string
}

type node struct {
	csi.NodeClient
	realnode.Node
	cluster       *cluster
	name          string // in Kubernetes
	admin         *admin.Client
	marsd, driver *process
}

func newCluster(t testing.TB) *cluster {
	if bin == "" {
		testutil.Program(t, "ip")
		testutil.Skip(t, "mounts need root")
	}
	testutil.DependOnSources()
	if !kernelNBD() {
		testutil.Program(t, "nbdfuse")
	}
	dir, err := os.MkdirTemp("", "csi") // short, for the paths of sockets
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	c := &cluster{t: t, dir: dir}
	c.startAPI()
	c.a = c.addNode("a", "east")
	c.b = c.addNode("b", "west")
	c.c = c.addNode("c", "")
	var conn *grpc.ClientConn
	c.controller, conn = c.c.serve("controller")
	c.ControllerClient = csi.NewControllerClient(conn)
	testutil.WaitFor(t, timeout, "the controller sees both pools", func() bool {
		r, _ := c.GetCapacity(t.Context(), &csi.GetCapacityRequest{})
		return r.GetAvailableCapacity() > 0
	})
	return c
}

func (c *cluster) startAPI() {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(&c.changes, "%s %s %s\n", r.Method, path.Base(r.URL.Path), body)
			fmt.Fprint(w, "{}")
		} else if object, ok := c.objects.Load(cmp.Or(r.URL.Query().Get("fieldSelector"), path.Base(r.URL.Path))); ok {
			fmt.Fprint(w, object)
		} else {
			http.NotFound(w, r)
		}
	}))
	c.t.Cleanup(api.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	for name, content := range map[string]string{"ca.crt": string(ca), "token": "test", "namespace": "mars"} {
		must(c.t, os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o600))
	}
	host, port, _ := net.SplitHostPort(api.Listener.Addr().String())
	c.env = []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
}

func (c *cluster) start(command func() *exec.Cmd, log realnode.Log) *process {
	p := &process{t: c.t, log: log, command: command, env: c.env}
	p.start()
	c.t.Cleanup(func() {
		_ = p.Stop() // the test may have killed it
		if crash := log.Crash(); c.t.Failed() || crash != "" {
			c.t.Errorf("%s\n%s", crash, log.Tail(20))
		}
	})
	return p
}

func (c *cluster) addNode(name, site string) *node {
	machine, err := realnode.New(bin, filepath.Join(c.dir, name), name+"_test", testutil.Loopback())
	must(c.t, err)
	n := &node{Node: machine, cluster: c, name: name + ".test"}
	must(c.t, os.Mkdir(n.Path("pool"), 0o700))
	n.Secret, n.KernelNBD = filepath.Join(c.dir, "secret"), kernelNBD()
	n.Args = []string{"--dev-dir", n.Path("dev"), "--space-reserve", "1M,1M,1M,1M"}
	if site != "" {
		n.Args = append(n.Args, "--pools", "default limit=4G site="+site+" dir="+n.Path("pool"))
	}
	n.admin = admin.New(admin.Config{Root: n.Root(), Node: n.Name, SecretFile: n.Secret})
	if c.a == nil {
		_, err := n.admin.CreateCluster(c.t.Context(), admin.ClusterOptions{Address: n.Addr})
		must(c.t, err)
	} else {
		o := admin.ClusterOptions{Options: admin.Options{NoWait: true}, Address: n.Addr, PeerAddress: c.a.Addr}
		_, err := n.admin.JoinCluster(c.t.Context(), c.a.Name, o)
		must(c.t, err)
	}
	n.marsd = c.start(func() *exec.Cmd { return n.Marsd() }, n.LogFile())
	var conn *grpc.ClientConn
	n.driver, conn = n.serve("node")
	n.NodeClient = csi.NewNodeClient(conn)
	return n
}

// serve starts a service of marscsi, and waits until it is ready.
func (n *node) serve(service string) (*process, *grpc.ClientConn) {
	c := n.cluster
	args := []string{service, "--node", n.name, "--root", n.Root(), "--account", c.dir, "--socket", n.Path(service)}
	p := c.start(func() *exec.Cmd { return exec.Command(filepath.Join(bin, "marscsi"), args...) }, realnode.Log(n.Path(service+".log")))
	quickly := backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
	conn, err := grpc.NewClient("unix://"+n.Path(service), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: quickly, MinConnectTimeout: timeout}),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	must(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	testutil.WaitFor(c.t, timeout, "the "+service+" service is ready", func() bool {
		r, _ := csi.NewIdentityClient(conn).Probe(c.t.Context(), &csi.ProbeRequest{}, grpc.WaitForReady(false))
		return r.GetReady().GetValue()
	})
	return p, conn
}

// leftovers returns what the nodes have of volumes.
func (c *cluster) leftovers() (list []string) {
	for _, n := range []*node{c.a, c.b, c.c} {
		resources, err := n.admin.Resources(c.t.Context())
		must(c.t, err)
		list = append(list, resources...)
		records, err := n.admin.Annotations(c.t.Context())
		must(c.t, err)
		for key := range records {
			list = append(list, key)
		}
		for _, pattern := range []string{"pool/*/*", "dev/*", "run/*.sock", "run/fuse/*"} {
			files, _ := filepath.Glob(n.Path(pattern))
			list = append(list, files...)
		}
		_ = filepath.WalkDir(n.Root(), func(path string, d fs.DirEntry, err error) error {
			discarded := strings.Contains(path, "/discarded-log-") // cron deletes it after 7 days
			// The file with the samples of the disk stays until cron removes the directory of the resource.
			if err == nil && d.Type().IsRegular() && strings.Contains(path, "/resource-") && d.Name() != "disk" && !discarded {
				list = append(list, path)
			}
			return nil // files are being deleted
		})
	}
	return list
}

func (c *cluster) awaitEmpty() {
	c.t.Helper()
	var left []string
	defer func() {
		if len(left) > 0 {
			c.t.Logf("%d leftovers: %s", len(left), left[:min(20, len(left))])
		}
	}()
	testutil.WaitFor(c.t, 30*time.Second, "nothing is left of the volumes", func() bool {
		left = c.leftovers()
		return len(left) == 0
	})
}
