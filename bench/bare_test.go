package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestBare: the bare server returns what was written, and both its disk and that of its replica get it.
func TestBare(t *testing.T) {
	testutil.Long(t)
	if err := checkBare(t); err != nil {
		t.Fatal(err)
	}
}

// TestBareMutants: TestBare detects a server that saves work.
func TestBareMutants(t *testing.T) {
	testutil.Long(t)
	for want, mutant := range map[string]overlay.Patch{
		"a read":                  {File: "bench/bare/store.go", Old: "if first != 0 {", New: "if false {"},
		"the disk of the replica": {File: "bench/bare/replica.go", Old: "s.append(writes, [][]byte{buf[:length]})", New: ""},
	} {
		if err := checkBare(t, mutant); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("without %q: %v, want an error about %s", mutant.Old, err, want)
		}
	}
}

// checkBare builds the bare server with patches, and compares its answers and disks with a model.
func checkBare(t *testing.T, patches ...overlay.Patch) error {
	const clients, share = 8, 2 << 20 // each client uses a part of the device alone
	ctx, dir, seed := t.Context(), t.TempDir(), testutil.Seed(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	flag, err := overlay.Write(t.TempDir(), patches)
	must(err)
	if out, err := exec.Command("go", "build", flag, "-o", dir+"/", "./bare").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	disk, o := filepath.Join(dir, "disk"), options{size: clients * share}
	must(makeDisk(disk, o.size))
	model, err := os.ReadFile(disk)
	must(err)
	s, err := startBarePair(ctx, o, dir, dir, disk, "-page-cache", fmt.Sprint(8<<20)) // so that writeback runs during the load
	must(err)
	defer s.stop()
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: s.socket})
	must(err)
	defer c.Close()

	for round := range uint64(2) { // the second one follows a freed log
		errs := make([]error, clients)
		var wg sync.WaitGroup
		for i := range clients {
			rnd := rand.New(rand.NewPCG(seed, round*clients+uint64(i)))
			wg.Go(func() { errs[i] = writeAndRead(ctx, c, rnd, model[i*share:][:share], int64(i*share)) })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		must(c.Flush(ctx))
		must(s.settle(ctx))
		for role, name := range map[string]string{"primary": disk, "replica": filepath.Join(o.replicaDir(dir, "bare"), "disk")} {
			got, err := os.ReadFile(name)
			must(err)
			if !bytes.Equal(got, model) {
				return fmt.Errorf("the disk of the %s differs from what was written", role)
			}
		}
	}
	return nil
}

// writeAndRead sends requests of up to 1 MiB for the part of the device that begins at base and has the content model.
func writeAndRead(ctx context.Context, c *nbdclient.Client, rnd *rand.Rand, model []byte, base int64) error {
	buf := make([]byte, 1<<20)
	for range 60 {
		n := 4096 << rnd.IntN(9)
		off := rnd.IntN((len(model)-n)/4096+1) * 4096
		if rnd.IntN(4) == 0 { // parts of blocks
			off, n = off+100, n-1024
		}
		part, at := model[off:off+n], base+int64(off)
		if rnd.IntN(2) == 0 {
			for i := 0; i < n; i += 512 {
				binary.LittleEndian.PutUint64(part[i:], rnd.Uint64())
			}
			if err := c.Write(ctx, part, at); err != nil {
				return err
			}
		} else if err := c.Read(ctx, buf[:n], at); err != nil {
			return err
		} else if !bytes.Equal(buf[:n], part) {
			return fmt.Errorf("a read of %d bytes at %d differs from what was written", n, at)
		}
	}
	return nil
}
