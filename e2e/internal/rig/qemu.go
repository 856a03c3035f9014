//go:build e2e

package rig

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// QemuIO is a running qemu-io. It has the same block layer as a virtual machine.
type QemuIO struct {
	t   testing.TB
	Cmd *exec.Cmd
	In  io.WriteCloser
	out *testutil.Log
}

// OpenQemuIO opens an NBD export with the options of qemu's driver.
func OpenQemuIO(t testing.TB, options string) *QemuIO {
	t.Helper()
	q := &QemuIO{t: t, out: &testutil.Log{}}
	cmd := exec.Command("/usr/bin/qemu-io", "--image-opts", "driver=raw,file.driver=nbd,"+options)
	q.Cmd = cmd
	cmd.Stdout = q.out
	cmd.Stderr = q.out
	var err error
	if q.In, err = cmd.StdinPipe(); err == nil {
		err = realnode.Spawn(cmd)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.In.Close(); cmd.Wait() })
	return q
}

// Do runs a command and returns its result. qemu-io runs one command after the other.
func (q *QemuIO) Do(n *Node, command string) string {
	q.t.Helper()
	before := len(q.out.String())
	fmt.Fprintf(q.In, "%s\n", command)
	n.WaitFor("qemu-io has finished "+command, func() bool {
		text := q.out.String()[before:]
		return strings.Contains(text, "ops; ") || strings.Contains(text, "failed")
	})
	return q.out.String()[before:]
}

// Works runs a command that has to succeed.
func (q *QemuIO) Works(n *Node, command string) {
	q.t.Helper()
	if out := q.Do(n, command); strings.Contains(out, "failed") {
		q.t.Fatalf("%s: %s", command, out)
	}
}

// IsRefused checks that the client gets no data.
func (q *QemuIO) IsRefused(n *Node) {
	q.t.Helper()
	if out := q.Do(n, "read 0 4k"); !strings.Contains(out, "read failed") {
		q.t.Fatalf("the client has gone back in time: %s", out)
	}
}

// Quit ends qemu-io.
func (q *QemuIO) Quit() {
	q.In.Close()
	q.Cmd.Wait()
}

// QemuWrite fills 64 KiB of the device on n with a value, with qemu-io, and flushes them. It does the same in image,
// unless that is nil.
func (n *Node) QemuWrite(image []byte, value byte, off int) {
	n.T.Helper()
	n.Adm("--timeout=60", "wait-resource", "r0", "is-device")
	Tool(n.T, "qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P %d %d 64k", value, off), "-c", "flush", n.URI("r0"))
	if image != nil {
		copy(image[off:], bytes.Repeat([]byte{value}, 64<<10))
	}
}
