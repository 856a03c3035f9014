//go:build e2e

package status

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
)

// TestWebOutlivesReload: the HTTP server answers continuously while a new marsd replaces the old one.
func TestWebOutlivesReload(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.Args = append(a.Args, "--http", a.Addr+rig.WebPort)
	a.CreateResource(a.Disk("disk", rig.MiB))
	reload := func() {
		t.Helper()
		cmd := a.Marsd()
		cmd.Args = append(cmd.Args[:1:1], append([]string{"reload"}, cmd.Args[1:]...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("reload: %v: %s\n%s", err, out, a.LogFile().Tail(20))
		}
	}
	reload() // opens the port
	ready := func() bool {
		code, _, err := a.Web("/readyz")
		if err != nil {
			t.Fatalf("%v\n%s", err, a.LogFile().Tail(20))
		}
		return code == 200
	}
	a.WaitFor("is ready", ready)
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			if code, body, err := a.Web("/healthz"); err != nil || code != 200 {
				t.Errorf("/healthz during the reload: status %d, want 200: %q, %v", code, body, err)
			}
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	reload()
	close(stop)
	<-ended
	a.WaitFor("is ready", ready)
	if code, body, err := a.Web("/"); err != nil || code != 200 || !strings.Contains(body, "hosta") {
		t.Errorf("the page after the reload: status %d, %q, %v", code, body, err)
	}
	a.WaitFor("has the metrics of r0", func() bool {
		code, body, err := a.Web("/metrics")
		return err == nil && code == 200 && strings.Contains(body, `mars_resource_primary{resource="r0"} 1`) && strings.Contains(body, `mars_device_written_bytes_total{resource="r0"} `)
	})
}
