package cluster

import (
	"context"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/export/exporttest"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/eventfs"
	"mars/internal/testkit/faultnet"
)

// networks holds the in-memory network of each test that runs in fake time.
var networks sync.Map // testing.TB -> *faultnet.Network

// fakeTime runs a test in a synctest bubble: time passes only while all nodes wait, so that neither pauses nor a busy
// machine cost anything. Disks, logfiles and trees are real files; nodes and NBD clients use an in-memory network.
func fakeTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	fakeTimeAlone(t, test)
}

// fakeTimeAlone is fakeTime for a test that measures the whole process, and so runs in parallel with no other.
func fakeTimeAlone(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // a bubble begins in the year 2000, but the files have the time of the machine
		networks.Store(t, faultnet.New(1))
		t.Cleanup(func() {
			networks.Delete(t)
			time.Sleep(time.Minute) // let closed connections end
		})
		test(t)
	})
}

// runInFakeTime is t.Run with fakeTime.
func runInFakeTime(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { fakeTime(t, test) })
}

// inMemory replaces the sockets of n by the in-memory network, and the events of the kernel by those of package eventfs.
func (n *testNode) inMemory(network *faultnet.Network, ip string) {
	host := network.Host(ip)
	var exports sync.Map // resource -> address
	n.cfg.Network.Listen, n.cfg.Network.ListenPacket, n.cfg.Network.Dial = host.Listen, host.ListenPacket, host.Dial
	n.files = eventfs.New()
	n.cfg.FS, n.cfg.TreePoll = n.files, 200*time.Millisecond // a test's own file layer may have no events
	// Waiting costs nothing in fake time, but each heartbeat and scan does.
	n.cfg.Heartbeat, n.cfg.Scan = 250*time.Millisecond, 500*time.Millisecond
	n.cfg.OpenExport = func(cfg device.ExportConfig) (export.Exported, error) {
		resource := cfg.Resource
		l, err := host.Listen("", ip+":0")
		if err != nil {
			return nil, err
		}
		x := &memoryExport{name: resource, l: l, server: nbd.NewServer(nbd.Config{Log: n.cfg.Log})}
		if err := x.server.Add(nbd.Export{Name: resource, Backend: cfg.Engine.Backend()}); err != nil {
			l.Close()
			return nil, err
		}
		x.served.Go(func() { _ = x.server.ServeExport(l, resource) })
		exports.Store(resource, x.Path())
		return x, nil
	}
	n.dial = func(ctx context.Context, r string) (*nbdclient.Client, error) {
		addr, ok := exports.Load(r)
		if !ok {
			return nil, os.ErrNotExist
		}
		return nbdclient.Dial(ctx, nbdclient.Options{Address: addr.(string), Export: r, Dialer: host})
	}
}

// memoryExport is an NBD export in the in-memory network.
type memoryExport struct {
	exporttest.NoSocket
	name   string
	l      net.Listener
	server *nbd.Server
	served sync.WaitGroup
}

func (x *memoryExport) Reserve(reason string) { x.server.Reserve(x.name, reason) }

func (x *memoryExport) Path() string   { return x.l.Addr().String() }
func (x *memoryExport) OpenCount() int { return x.server.OpenCount(x.name) }
func (x *memoryExport) InFlight() int  { return x.server.InFlight(x.name) }

func (x *memoryExport) OldestRequest() time.Duration { return x.server.OldestRequest(x.name) }

func (x *memoryExport) Stop(ctx context.Context) error {
	x.l.Close()
	x.served.Wait()
	if err := x.server.Remove(ctx, x.name); err != nil {
		return err
	}
	return x.server.Close()
}
