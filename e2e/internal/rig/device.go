//go:build e2e

package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// Serves makes the node primary, and compares the first byte of each block of its device with want.
func (n *Node) Serves(want string) {
	n.T.Helper()
	if n.Res("primary") != n.Name {
		n.Primary()
	}
	n.Adm("wait-resource", "r0", "is-device")
	if got := Blocks(n.Content("r0"), len(want)); got != want {
		n.T.Errorf("the first blocks of the device on %s are %q, want %q", n.Name, got, want)
	}
}

// WriteAt writes a block filled with b and flushes it.
func WriteAt(t testing.TB, n *Node, off int64, b byte) {
	t.Helper()
	cl := n.Client()
	defer cl.Close()
	if err := cl.Write(t.Context(), bytes.Repeat([]byte{b}, 4096), off); err != nil {
		t.Fatal(err)
	}
	if err := cl.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Blocks returns the first byte of each of the first n blocks.
func Blocks(content []byte, n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteByte(content[i*4096])
	}
	return b.String()
}

// Content reads a whole device of n.
func (n *Node) Content(res string) []byte {
	n.T.Helper()
	c := n.Dial(res)
	defer c.Close()
	img := make([]byte, c.Size())
	if _, err := c.ReadAt(img, 0); err != nil {
		n.T.Fatalf("read %s on %s: %v", res, n.Name, err)
	}
	return img
}

// Client connects a client to the device of r0.
func (n *Node) Client() *nbdclient.Client { n.T.Helper(); return n.Dial("r0") }

// Dial connects a client to a device until the test ends.
func (n *Node) Dial(res string) *nbdclient.Client {
	n.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(10*time.Second))
	defer cancel()
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(res), Export: res})
	if err != nil {
		n.T.Fatal(err)
	}
	n.T.Cleanup(func() { c.Close() })
	return c
}

// FillDevice writes one byte value to a whole device, which must have that size, and returns its content.
func (n *Node) FillDevice(device string, size int, value byte) []byte {
	n.T.Helper()
	client, image := n.Dial(device), bytes.Repeat([]byte{value}, size)
	defer client.Close()
	if _, err := client.WriteAt(image, 0); err != nil || client.Size() != int64(size) {
		n.T.Fatalf("%s has %d bytes, want %d: %v", device, client.Size(), size, err)
	}
	return image
}

// KeepCalling calls step in the background until stop is called or step fails. more waits for another complete call.
func KeepCalling(n *Node, step func() error) (more, stop func()) {
	var calls atomic.Int64
	var end atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; !end.Load(); calls.Add(1) {
			if err := step(); err != nil {
				n.T.Error(err)
				end.Store(true)
			}
		}
	}()
	stop = func() { end.Store(true); <-done }
	n.T.Cleanup(stop)
	return func() {
		want := calls.Load() + 2
		n.WaitFor("the client makes progress", func() bool { return end.Load() || calls.Load() >= want })
	}, stop
}

// OverwriteAll writes a byte to the whole device of the primary n.
func (n *Node) OverwriteAll(size int, b byte) []byte {
	n.T.Helper()
	c, image := n.Client(), bytes.Repeat([]byte{b}, size)
	if err := errors.Join(c.Write(n.T.Context(), image, 0), c.Flush(n.T.Context()), c.Close()); err != nil {
		n.T.Fatal(err)
	}
	return image
}

// FillDevice lets qemu write and flush MiB number at of a device, and does the same to its image.
func FillDevice(n *Node, device string, image []byte, at int, pattern byte) {
	n.T.Helper()
	cmd := exec.Command("qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P %d %dM 1M", pattern, at), "-c", "flush", n.URI(device))
	if out, err := cmd.CombinedOutput(); err != nil {
		n.T.Fatalf("qemu-io on %s: %v: %s", device, err, out)
	}
	copy(image[at*MiB:], bytes.Repeat([]byte{pattern}, MiB))
}

// WantDevice compares a device with its image.
func WantDevice(n *Node, device string, image []byte) {
	n.T.Helper()
	if got := n.Content(device); !bytes.Equal(got, image) {
		n.T.Fatalf("%s on %s has other content than was written (%d bytes, want %d)", device, n.Name, len(got), len(image))
	}
}
