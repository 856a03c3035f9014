// Package csi_test runs marscsi and marsd on three nodes, with a CSI client in the place of Kubernetes.
package csi_test

import (
	"encoding/pem"
	"fmt"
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
	"mars/internal/testkit/testutil"
)

const patience = 2 * time.Minute

// bin is the directory of the programs. If it is set, the tests are in namespaces or a virtual machine of their own.
var bin = os.Getenv("MARS_CSI_BIN")

// isolated builds the programs, and runs its arguments in new namespaces, with which all processes and mounts end. It
// drops the copies of the mounts of other tests, which would keep their devices in use.
const isolated = `export MARS_CSI_BIN=$(mktemp -d); trap 'rm -r $MARS_CSI_BIN' EXIT
go build -o $MARS_CSI_BIN/ mars/cmd/marsd mars/cmd/marscsi
unshare --mount --net --pid --fork --kill-child --mount-proc sh -c '
	findmnt -rn -o TARGET | grep -E "^(${TMPDIR:-/tmp}|/var/tmp)/" | xargs -r umount -lq
	ip link set lo up && "$@"; exit $?' sh "$@"`

func TestMain(m *testing.M) {
	if bin == "" && os.Geteuid() == 0 {
		panic(syscall.Exec("/bin/sh", append([]string{"sh", "-ec", isolated, "sh"}, os.Args...), os.Environ()))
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

// process is a program that a test can kill and start again.
type process struct {
	t         testing.TB
	cmd       *exec.Cmd
	log       testutil.Log
	env, line []string
}

func (p *process) start() {
	p.cmd = exec.Command(filepath.Join(bin, p.line[0]), p.line[1:]...)
	p.cmd.Env, p.cmd.Stderr, p.cmd.WaitDelay = append(os.Environ(), p.env...), &p.log, time.Second
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(p.t, p.cmd.Start())
}

// end sends a signal to the process and its children, as the end of a container does.
func (p *process) end(signal syscall.Signal) {
	if p.cmd.ProcessState == nil {
		_ = syscall.Kill(-p.cmd.Process.Pid, signal)
		_ = p.cmd.Process.Signal(syscall.SIGCONT) // a failed test can have left it stopped
		_ = p.cmd.Wait()
	}
}

func (p *process) signal(s syscall.Signal) { must(p.t, p.cmd.Process.Signal(s)) }

func (p *process) kill()    { p.end(syscall.SIGKILL) }
func (p *process) restart() { p.kill(); p.start() }

// cluster has the nodes a and b with a pool each, and the controller on a third node without one.
type cluster struct {
	csi.ControllerClient
	t          testing.TB
	dir        string
	a, b, c    *node
	controller *process
	objects    sync.Map // the answers of the Kubernetes API, by the name of the object
	env        []string
}

type node struct {
	csi.NodeClient
	cluster       *cluster
	name, host    string // in Kubernetes, and in the MARS cluster
	dir, address  string
	admin         *admin.Client
	marsd, driver *process
}

func newCluster(t testing.TB) *cluster {
	if bin == "" {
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
	testutil.WaitFor(t, patience, "the controller sees both pools", func() bool {
		r, _ := c.GetCapacity(t.Context(), &csi.GetCapacityRequest{})
		return r.GetAvailableCapacity() > 0
	})
	return c
}

func (c *cluster) startAPI() {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if object, ok := c.objects.Load(path.Base(r.URL.Path)); ok {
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

func (c *cluster) start(line ...string) *process {
	p := &process{t: c.t, env: c.env, line: line}
	p.start()
	c.t.Cleanup(func() {
		p.end(syscall.SIGTERM)
		log := p.log.String()
		if c.t.Failed() || strings.Contains(log, "panic:") || strings.Contains(log, "DATA RACE") {
			c.t.Errorf("--- %s\n%s", line[:4], log[max(0, len(log)-3000):])
		}
	})
	return p
}

func (c *cluster) addNode(name, site string) *node {
	n := &node{cluster: c, name: name + ".test", host: name + "_test", dir: filepath.Join(c.dir, name), address: testutil.Loopback()}
	for _, dir := range []string{"tree", "pool"} {
		must(c.t, os.MkdirAll(n.path(dir), 0o700))
	}
	secret := filepath.Join(c.dir, "secret")
	n.admin = admin.New(admin.Config{Root: n.path("tree"), Node: n.host, SecretFile: secret})
	line := []string{"marsd", "--node", n.host, "--root", n.path("tree"), "--secret", secret, "--bind", n.address,
		"--nbd-dir", n.path("run"), "--dev-dir", n.path("dev"), "--space-reserve", "1M,1M,1M,1M"}
	if !kernelNBD() {
		line = append(line, "--kernel-nbd", "off")
	}
	if site != "" {
		line = append(line, "--pools", "default limit=4G site="+site+" dir="+n.path("pool"))
	}
	if c.a == nil {
		_, err := n.admin.CreateCluster(c.t.Context(), admin.ClusterOptions{Address: n.address})
		must(c.t, err)
	} else {
		o := admin.ClusterOptions{Options: admin.Options{NoWait: true}, Address: n.address, PeerAddress: c.a.address}
		_, err := n.admin.JoinCluster(c.t.Context(), c.a.host, o)
		must(c.t, err)
	}
	n.marsd = c.start(line...)
	var conn *grpc.ClientConn
	n.driver, conn = n.serve("node")
	n.NodeClient = csi.NewNodeClient(conn)
	return n
}

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

// serve starts a service of marscsi, and waits until it is ready.
func (n *node) serve(service string) (*process, *grpc.ClientConn) {
	c := n.cluster
	p := c.start("marscsi", service, "--node", n.name, "--root", n.path("tree"), "--account", c.dir, "--socket", n.path(service))
	quickly := backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
	conn, err := grpc.NewClient("unix://"+n.path(service), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: quickly, MinConnectTimeout: patience}),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	must(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	testutil.WaitFor(c.t, patience, "the "+service+" service is ready", func() bool {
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
			files, _ := filepath.Glob(n.path(pattern))
			list = append(list, files...)
		}
		_ = filepath.WalkDir(n.path("tree"), func(path string, d fs.DirEntry, err error) error {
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
