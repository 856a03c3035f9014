//go:build e2e

package replication

import (
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// silent keeps n idle connections to an address open, and replaces the oldest with new ones, perSecond in total. end
// closes all.
func silent(t *testing.T, addr string, n, perSecond int) (opened func() int64, end func()) {
	t.Helper()
	var count atomic.Int64
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		var conns []net.Conn
		defer func() {
			for _, c := range conns {
				c.Close()
			}
		}()
		tick := time.NewTicker(time.Second / 100)
		defer tick.Stop()
		for at := 0; ; {
			select {
			case <-stop:
				return
			case <-tick.C:
			}
			for range perSecond / 100 {
				c, err := net.DialTimeout("tcp", addr, time.Second)
				if err != nil {
					break
				}
				count.Add(1)
				if len(conns) < n {
					conns = append(conns, c)
					continue
				}
				conns[at%n].Close()
				conns[at%n] = c
				at++
			}
		}
	}()
	return count.Load, func() { close(stop); <-done }
}

// idleServer accepts connections and does nothing with them.
func idleServer(t *testing.T) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { c.Read(make([]byte, 1)); c.Close() }()
		}
	}()
	return l.Addr().String()
}

// TestSilentPeers measures how 5,000 idle connections to the data port, 1,600 of them new each second, affect local
// writes; -v prints the result. Opening connections itself uses processor time, so the control opens as many to an idle
// server. The cases alternate, because other load on the machine affects all of them.
func TestSilentPeers(t *testing.T) {
	testutil.Soak(t)
	a := rig.NewCluster(t, 1).Nodes[0]
	a.Stop()
	a.Bin = rig.PlainBin(t)
	a.Start()
	a.CreateResource(a.Disk("disk", 64*rig.MiB))
	c := a.Client()
	p := make([]byte, 4096)
	p99 := func() time.Duration {
		var all []time.Duration
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end); {
			begin := time.Now()
			if err := c.Write(t.Context(), p, int64(len(all)%(16<<10))*4096); err != nil {
				t.Fatal(err)
			}
			all = append(all, time.Since(begin))
		}
		slices.Sort(all)
		return all[len(all)*99/100]
	}
	const rounds, connections, perSecond = 7, 5000, 1600
	cases := []struct{ name, addr string }{{"alone", ""}, {"data port", net.JoinHostPort(a.Addr, "7778")}, {"control", idleServer(t)}}
	took := make([][]time.Duration, len(cases))
	for range rounds {
		for i, tc := range cases {
			end := func() {}
			if tc.addr != "" {
				var opened func() int64
				opened, end = silent(t, tc.addr, connections, perSecond)
				a.WaitFor("the idle connections are open", func() bool { return opened() >= connections })
			}
			took[i] = append(took[i], p99())
			end()
		}
	}
	for i, tc := range cases {
		slices.Sort(took[i])
		t.Logf("%s: p99 of writes %v (%v to %v)", tc.name, took[i][rounds/2], took[i][0], took[i][rounds-1])
	}
}
