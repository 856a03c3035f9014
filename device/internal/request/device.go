package request

import (
	"time"

	"mars/internal/sys/latency"
)

// Device is a Backend with the state that its front ends share: users, requests in flight and latencies. All methods
// may be called concurrently.
type Device struct {
	Users

	backend  Backend
	paced    PacedBackend  // nil if the backend does not throttle
	ownReads chan struct{} // see TakeReadSlot
	inflight gauge
	writes   latency.Histogram // time to answer ops without FUA
	flushes  latency.Histogram // time to answer flushes and ops with FUA
}

// NewDevice returns a device without users.
func NewDevice(b Backend) *Device {
	paced, _ := b.(PacedBackend)
	return &Device{backend: b, paced: paced, ownReads: make(chan struct{}, ownReadSlots)}
}

// shared is the result of Device.Shared.
type shared struct {
	Backend
	dev *Device
}

// Shared returns d in the form of a Backend, for a front end whose API cannot name a Device.
func (d *Device) Shared() Backend { return shared{d.backend, d} }

// DeviceOf returns the device whose Shared has returned b, or a new device for any other backend.
func DeviceOf(b Backend) *Device {
	if s, ok := b.(shared); ok {
		return s.dev
	}
	return NewDevice(b)
}

// Backend returns the backend. A front end passes writes and flushes to a Queue instead.
func (d *Device) Backend() Backend { return d.backend }

// InFlight returns the number of requests that have no answer yet.
func (d *Device) InFlight() int { return int(d.inflight.total.Load()) }

// OldestRequest returns the age of the oldest request in flight, in steps of half a second; 0 if there is none.
func (d *Device) OldestRequest() time.Duration { return d.inflight.oldest() }

// Latency returns how long the device has taken to answer ops without FUA, and requests that wait until data is
// durable.
func (d *Device) Latency() (writes, flushes latency.Counts) {
	return d.writes.Counts(), d.flushes.Counts()
}
