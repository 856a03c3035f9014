package kernel

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// claims opens devices exclusively before they are removed, so that no other process can open or mount them meanwhile.
type claims struct {
	files Files

	mu          sync.Mutex
	pending     map[string]bool      // claims in progress; true: their callers have stopped waiting
	hiddenSince map[string]time.Time // when a claim met a user that the kernel does not list
}

// hiddenFor is how long a user counts after a claim has met it, if the kernel does not list it.
const hiddenFor = 3 * time.Second

// closeTimeout is how long the kernel may take to close a file system that it no longer lists.
const closeTimeout = 500 * time.Millisecond

func newClaims(f Files) *claims {
	return &claims{files: f, pending: make(map[string]bool), hiddenSince: make(map[string]time.Time)}
}

// claim makes sure that the device has no user until release is called. When a process closes a block device, its
// descriptor disappears first, and only then does the kernel write the cached data, which can take seconds. That
// process has got no error, so none of this data may be lost. claim returns ErrInUse if the device has a user, or if
// the data is not written when ctx ends.
func (c *claims) claim(ctx context.Context, device string) (release func(), err error) {
	defer func() {
		if errors.Is(err, ErrInUse) {
			err = fmt.Errorf("%w: %s", err, c.users([]string{device})[device])
		}
	}()
	c.mu.Lock()
	if _, busy := c.pending[device]; busy {
		c.mu.Unlock()
		return nil, ErrInUse
	}
	c.pending[device] = false
	c.mu.Unlock()

	// The open cannot be interrupted, and without a server it waits for one.
	type result struct {
		release func()
		err     error
	}
	done := make(chan result)
	go func() {
		release, err := c.open(device)
		c.mu.Lock()
		delete(c.pending, device)
		c.mu.Unlock()
		select {
		case done <- result{release, err}:
		case <-ctx.Done():
			if err == nil {
				release()
			}
		}
	}()
	select {
	case r := <-done:
		return r.release, r.err
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, busy := c.pending[device]; busy {
		c.pending[device] = true
	}
	return nil, ErrInUse
}

// Claim opens the device exclusively, and closes it again at once. It fails with ErrInUse if the device has a user,
// also a hidden one.
func (d *Device) Claim(ctx context.Context) error {
	index := d.State().Index
	if index < 0 {
		return nil
	}
	defer d.Refresh()
	return d.k.claims.try(ctx, deviceName(index))
}

// Claim checks that a FUSE device has no user, in the same way as Device.Claim.
func (d *FuseDevice) Claim(ctx context.Context) error {
	d.mu.Lock()
	loop := d.loop
	d.mu.Unlock()
	if loop == "" || d.f.isGone(loop) {
		return nil
	}
	defer d.Refresh()
	return d.f.claims.try(ctx, loop)
}

// try claims a device, and releases it at once.
func (c *claims) try(ctx context.Context, device string) error {
	release, err := c.claim(ctx, device)
	if err == nil {
		release()
	}
	return err
}

// open opens the device exclusively and writes its cached data. It blocks while no marsd serves the device.
func (c *claims) open(device string) (release func(), err error) {
	flush, release, err := c.files.Exclusive(device)
	for begun := time.Now(); errors.Is(err, ErrInUse) && c.files.Users([]string{device})[device].Count() == 0; {
		if time.Since(begun) > closeTimeout {
			c.mu.Lock()
			c.hiddenSince[device] = time.Now()
			c.mu.Unlock()
			break
		}
		time.Sleep(closeTimeout / 10)
		flush, release, err = c.files.Exclusive(device)
	}
	if err != nil {
		return nil, err
	}
	for range 2 { // twice, because another process may have used the device during the first flush
		if c.files.Users([]string{device})[device].Count() > 0 {
			err = ErrInUse
		} else {
			err = flush()
		}
		if err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

// unwritten reports whether the kernel still has data to write for a device without listed users. If so, the device
// counts as claimed until the process that has checked this can end.
func (c *claims) unwritten(device string) bool {
	f, ok := c.files.(interface {
		Unwritten(device string) (yes bool, end <-chan struct{})
	})
	if !ok {
		return false
	}
	yes, end := f.Unwritten(device)
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, busy := c.pending[device]; yes && !busy {
		c.pending[device] = true
		go func() {
			<-end
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.pending, device)
		}()
	}
	return yes
}

// users returns the users that Files.Users finds, and two more kinds: a claim whose callers have stopped waiting
// because the kernel still writes, and a user that only a claim has detected.
func (c *claims) users(devices []string) map[string]Users {
	out := c.files.Users(devices)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range devices {
		u, ok := out[name]
		if !ok {
			continue
		}
		u.Writing = u.Writing || c.pending[name]
		if at, refused := c.hiddenSince[name]; refused && time.Since(at) < hiddenFor {
			u.Hidden = u.Count() == 0
		} else {
			delete(c.hiddenSince, name)
		}
		out[name] = u
	}
	return out
}
