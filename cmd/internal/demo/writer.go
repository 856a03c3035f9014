package demo

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"mars/internal/sys/nbdclient"
)

const (
	blockSize  = 4096
	flushEvery = 16
	writeRate  = 1000 // writes per second
)

// application writes like a small database: random blocks after the filesystem image, and a FLUSH after every 16th. It
// remembers what the device must contain.
type application struct {
	image []byte // the expected content of the whole device
	rnd   *rand.ChaCha8

	flushed   int64         // the number of writes that a completed FLUSH has covered
	unflushed []overwritten // the writes since then

	mu      sync.Mutex
	writes  int64
	slowest time.Duration
	err     error

	stop chan struct{}
	done chan struct{}
}

// device is what the application writes to.
type device interface {
	Write(ctx context.Context, p []byte, off int64, flags ...nbdclient.Flag) error
	Flush(ctx context.Context) error
}

// overwritten is the content of a block before a write.
type overwritten struct {
	off  int64
	data []byte
}

func newApplication(size int64) *application {
	var seed [32]byte
	copy(seed[:], "a disk that has been in use")
	return &application{image: make([]byte, size), rnd: rand.NewChaCha8(seed)}
}

// start begins to write to an export, until finish is called.
func (a *application) start(ctx context.Context, o nbdclient.Options) error {
	c, err := nbdclient.Dial(ctx, o)
	if err != nil {
		return err
	}
	a.stop, a.done = make(chan struct{}), make(chan struct{})
	go func() {
		defer close(a.done)
		defer c.Close()
		err := a.run(ctx, c)
		a.mu.Lock()
		defer a.mu.Unlock()
		a.err = err
	}()
	return nil
}

func (a *application) run(ctx context.Context, c device) error {
	pace := time.NewTicker(flushEvery * time.Second / writeRate)
	defer pace.Stop()
	for {
		for range flushEvery {
			if err := a.write(ctx, c); err != nil {
				return err
			}
		}
		if err := a.timed(func() error { return c.Flush(ctx) }); err != nil {
			return err
		}
		a.flushed += int64(len(a.unflushed))
		a.unflushed = nil
		select {
		case <-a.stop:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-pace.C:
		}
	}
}

func (a *application) write(ctx context.Context, c device) error {
	blocks := (int64(len(a.image)) - imageSize) / blockSize
	off := imageSize + int64(a.rnd.Uint64()%uint64(blocks))*blockSize
	p := a.image[off : off+blockSize]
	a.unflushed = append(a.unflushed, overwritten{off, bytes.Clone(p)})
	for i := 0; i < len(p); i += 8 {
		binary.LittleEndian.PutUint64(p[i:], a.rnd.Uint64())
	}
	if err := a.timed(func() error { return c.Write(ctx, p, off) }); err != nil {
		return fmt.Errorf("write of %d bytes at %d: %w", len(p), off, err)
	}
	a.mu.Lock()
	a.writes++
	a.mu.Unlock()
	return nil
}

func (a *application) timed(f func() error) error {
	begin := time.Now()
	err := f()
	took := time.Since(begin)
	a.mu.Lock()
	a.slowest = max(a.slowest, took)
	a.mu.Unlock()
	return err
}

// resetStats returns the number of writes and the slowest answer since the last call.
func (a *application) resetStats() (writes int64, slowest time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	writes, slowest = a.writes, a.slowest
	a.writes, a.slowest = 0, 0
	return writes, slowest
}

func (a *application) written() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.writes
}

// failed returns the error that has stopped the load, if any.
func (a *application) failed() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// finish stops the load after its next FLUSH and closes the connection.
func (a *application) finish() error {
	if a.stop == nil {
		return errors.New("the application does not run")
	}
	close(a.stop)
	<-a.done
	a.stop = nil
	return a.failed()
}

// abandon waits until the load has ended after the death of its node, and ignores the error that it got.
func (a *application) abandon() {
	_ = a.finish()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.err = nil
}

// checkAfterCrash returns an error unless the device has each flushed write. A later write may be missing, and is then
// no longer expected.
func (a *application) checkAfterCrash(after content) error {
	for _, before := range a.unflushed {
		if bytes.Equal(after.got[before.off:before.off+blockSize], before.data) {
			copy(a.image[before.off:], before.data)
		}
	}
	a.unflushed = nil
	return after.equals(a.image)
}
