package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/testkit/realnode"
)

// build compiles marsd, marsadm and the server of go-nbd, without the race detector.
func build(ctx context.Context, o options) (string, error) {
	bin := filepath.Join(o.dir, "bin")
	var flags []string
	if o.profile != "" {
		flags = []string{"-tags=profile"}
	}
	var err error
	if o.programs == "" {
		err = realnode.Build(bin, flags, realnode.Marsd, realnode.Marsadm)
	} else {
		err = errors.Join(os.RemoveAll(bin), os.CopyFS(bin, os.DirFS(o.programs)))
	}
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join("bench", "gonbd"), "-o", filepath.Join(bin, "gonbd"), ".")
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("build bench/gonbd: %w", err)
	}
	return bin, nil
}

// marsNode is one node of a cluster on loopback addresses.
type marsNode struct {
	server
	realnode.Node
	disk string
}

// freeAddress returns an address with an unused port.
func freeAddress(ip string) (string, error) {
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

func newMarsNode(bin, dir, node, ip, secret string) (*marsNode, error) {
	addr, err := freeAddress(ip)
	if err != nil {
		return nil, err
	}
	machine, err := realnode.New(bin, dir, node, addr)
	n := &marsNode{Node: machine, disk: machine.Path("disk")}
	n.Secret = secret
	n.Env = append(n.Env, "MARS_YES=1") // a resync is measured onto disks with other data
	n.name = "marsd"
	n.export = "r0"
	n.socket = n.Socket("r0")
	n.logs = filepath.Join(n.Root(), "resource-*", "log-*")
	n.settle = n.writeBack
	n.deleteLogs = func(ctx context.Context) error {
		_, err := n.adm(ctx, "log-delete-all", "r0", "--force")
		return err
	}
	return n, err
}

func (n *marsNode) adm(ctx context.Context, args ...string) (string, error) {
	out, err := n.Marsadm(ctx, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("marsadm %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// admAll runs commands until one fails.
func (n *marsNode) admAll(ctx context.Context, commands ...[]string) error {
	for _, args := range commands {
		if _, err := n.adm(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

func (n *marsNode) daemon(ctx context.Context) error {
	n.Env = append(n.Env, "MARSD_PPROF="+n.pprof)
	return n.run(ctx, n.Marsd())
}

// writeBack waits until the disk has all writes, and deletes old logs.
func (n *marsNode) writeBack(ctx context.Context) error {
	return n.admAll(ctx, []string{"consistent", "r0", "--", "true"}, []string{"cron"}, []string{"cron"})
}

// view polls a macro until it has the value.
func (n *marsNode) view(ctx context.Context, macro, want string) error {
	last := ""
	for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		v, err := n.adm(ctx, "view-"+macro, "r0")
		if err != nil {
			return err
		}
		last = v
		if v == want {
			return nil
		}
	}
	return fmt.Errorf("view-%s on %s is %q, want %q", macro, n.Name, last, want)
}

func startMars(ctx context.Context, o options, bin, dir string) (*server, error) {
	n, err := startNode(ctx, o, bin, dir)
	if err != nil {
		return nil, err
	}
	return &n.server, nil
}

func startNode(ctx context.Context, o options, bin, dir string) (*marsNode, error) {
	n, err := newMarsNode(bin, dir, "nodea", "127.0.0.61", filepath.Join(dir, "secret"))
	if err != nil {
		return nil, err
	}
	// The disk is prepared like those of the other servers, and not written for each measurement.
	disk, err := preparedDisk(o, "marsd")
	if err != nil {
		return nil, err
	}
	if err := os.Link(disk, n.disk); err != nil {
		return nil, err
	}
	n.server.disk = disk
	n.setArgs(ctx, o.marsdArgs)
	if o.profile != "" {
		n.pprof = filepath.Join(dir, "pprof")
	}
	if err := n.create(ctx); err != nil {
		return n, err
	}
	return n, n.prepareChecksums(ctx, o.checksums)
}

// create creates a cluster of one node with one resource on its disk.
func (n *marsNode) create(ctx context.Context) error {
	if _, err := n.adm(ctx, "create-cluster", "--ip="+n.Addr); err != nil {
		return err
	}
	if err := n.daemon(ctx); err != nil {
		return err
	}
	if _, err := n.adm(ctx, "create-resource", "r0", n.disk); err != nil {
		return err
	}
	if _, err := n.adm(ctx, "wait-resource", "r0", "is-device"); err != nil {
		return err
	}
	return n.await()
}

// follow starts marsd and makes the node a consistent replica of the resource of primary. After an error marsd is
// stopped.
func (n *marsNode) follow(ctx context.Context, primary *marsNode) (err error) {
	if err := n.daemon(ctx); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			n.stop()
		}
	}()
	for _, s := range [][]string{{"join-cluster", primary.Name, primary.Addr, "--ip=" + n.Addr}, {"join-resource", "r0", n.disk}} {
		if _, err := n.adm(ctx, s...); err != nil {
			return err
		}
	}
	return n.view(ctx, "is-consistent", "1")
}

// replicaDir returns the directory for the replica of a primary whose own files are in dir.
func (o options) replicaDir(dir string) string {
	if o.replicaApart {
		return filepath.Join(o.tmpfs, fmt.Sprintf("mars-bench-%d-%s", os.Getpid(), filepath.Base(dir)))
	}
	return filepath.Join(dir, "replica")
}

// startPairNodes returns a primary and its replica. stop and settle of the primary cover both.
func startPairNodes(ctx context.Context, o options, bin, dir string) (a, b *marsNode, err error) {
	if a, err = startNode(ctx, o, bin, dir); err != nil {
		return nil, nil, err
	}
	replicaDir := o.replicaDir(dir)
	b, err = newMarsNode(bin, replicaDir, "nodeb", "127.0.0.62", a.Secret)
	if err == nil {
		err = makeDisk(b.disk, o.size)
	}
	if err == nil && o.profile != "" {
		b.pprof = filepath.Join(replicaDir, "pprof")
	}
	if err == nil {
		b.setArgs(ctx, o.replicaArgs)
		err = b.follow(ctx, a)
	}
	if err != nil {
		a.stop()
		return nil, nil, err
	}
	if err := b.prepareChecksums(ctx, o.checksums); err != nil {
		a.stop()
		b.stop()
		return nil, nil, err
	}
	a.settle = func(ctx context.Context) error {
		if err := a.writeBack(ctx); err != nil {
			return err
		}
		return b.view(ctx, "work-rest", "0")
	}
	a.replicaLogs = b.logs
	alone := a.stop
	a.stop = func() { alone(); b.stop(); os.RemoveAll(replicaDir) }
	return a, b, nil
}

// withReplica is marsd with a replica, for fio. apart: the replica has a file system of its own.
func withReplica(bin string, apart bool) starter {
	return starter{name: "marsd with a replica", foreign: true, start: func(ctx context.Context, o options, dir string) (*server, error) {
		o.replicaApart = apart
		a, _, err := startPairNodes(ctx, o, bin, dir)
		if err != nil {
			return nil, err
		}
		return &a.server, nil
	}}
}
