package csi_test

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestCallsReadOneVolume: the calls for one volume touch no record and no link of the others.
func TestCallsReadOneVolume(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	strace, c := testutil.Program(t, "strace"), newCluster(t)
	for i := range 21 { // with fewer, the refusal of an unknown resource lists them
		must(t, c.create(newVolume(fmt.Sprint("other", i), "block", mib)))
	}
	var trace testutil.Log
	cmd := exec.Command(strace, "-f", "-e", "trace=%file", "-p", fmt.Sprint(c.controller.cmd.Process.Pid), "-p", fmt.Sprint(c.b.driver.cmd.Process.Pid))
	cmd.Stderr = &trace
	must(t, cmd.Start())
	testutil.WaitFor(t, patience, "strace is attached", func() bool { return strings.Count(trace.String(), " attached with ") >= 2 })
	v := c.b.use(newVolume("traced", "block", mib, "retention=1h"))
	c.b.size(v)
	snapshot, err := c.snapshot(v)
	must(t, err)
	must(t, c.deleteSnapshot(snapshot))
	must(t, c.expand(v, 2*mib))
	c.b.discard(v)
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
	if !strings.Contains(trace.String(), "csi-volume-traced") {
		t.Fatal("the trace lacks the record of the volume")
	}
	if foreign := regexp.MustCompile(`(?m)^.*/[^/"]*other20.*$`).FindAllString(trace.String(), -1); len(foreign) > 0 {
		t.Errorf("%d system calls concern another volume:\n%s", len(foreign), strings.Join(foreign[:min(20, len(foreign))], "\n"))
	}
}
