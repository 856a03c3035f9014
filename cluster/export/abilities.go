package export

import (
	"context"
	"log/slog"
	"net"
	"time"

	"mars/device"
	"mars/device/kernel"
	"mars/device/nbd"
)

// Exported, BlockDevice and FuseMaker are released interfaces, so they cannot get new methods, and a replacement may
// lack the abilities below. This file looks for them once, and logs those that are missing.
type (
	// reservable can refuse new clients.
	reservable interface{ Reserve(reason string) }
	// timed knows the age of its oldest request.
	timed interface{ OldestRequest() time.Duration }
	// repairable can create its socket again.
	repairable interface{ Repair() (bool, error) }
	// resumable can serve the clients of another process.
	resumable interface{ Resume(list []nbd.Handed) error }
	// handable can hand its parts to another process.
	handable interface {
		HandOver(ctx context.Context) []nbd.Handed
	}
	// claimable can prove that it has no hidden user.
	claimable interface {
		Claim(ctx context.Context) error
	}
	// shareable can take requests from another front end than NBD.
	shareable interface{ Requests() nbd.Backend }
	// connServer can serve the connections of a block device, which need no handshake.
	connServer interface {
		timed
		Join(nc net.Conn, received []byte) (kernel.Conn, error)
		OpenCountWithout(pid int) int
		Cut()
	}
)

// The product's own types have all abilities that they need.
var (
	_ interface {
		exported
		resumable
		handable
		connServer
		shareable
	} = (*device.Export)(nil)
	_ reservable  = kernelDevice{}
	_ reservable  = fuseDevice{}
	_ claimable   = kernelDevice{}
	_ claimable   = fuseDevice{}
	_ handable    = fuseDevice{}
	_ DeadDevices = fuseDevices{}
)

// exported is a *socketExport or a *blockExport.
type exported interface {
	Exported
	reservable
	timed
	repairable
}

// socketExport is an export with its abilities.
type socketExport struct {
	Exported
	reservable
	timed
	repairable
	resumable
	shareable
	handOver handable   // nil: a reload disconnects its clients
	conns    connServer // nil: it cannot have a block device
}

func newSocketExport(x Exported, log *slog.Logger) *socketExport {
	return &socketExport{
		Exported:   x,
		reservable: ability[reservable](x, unable{}, log, "refuse new clients"),
		timed:      ability[timed](x, unable{}, log, "report its oldest request"),
		repairable: ability[repairable](x, unable{}, log, "repair its socket"),
		resumable:  ability[resumable](x, unable{}, log, "take clients over"),
		shareable:  ability[shareable](x, unable{}, log, "serve a device of ublk"),
		handOver:   ability[handable](x, nil, log, "hand its clients over"),
		conns:      ability[connServer](x, nil, log, "serve a block device"),
	}
}

// newBlockExport returns x with its block device.
func newBlockExport(x *socketExport, dev BlockDevice, log *slog.Logger) *blockExport {
	b := &blockExport{socketExport: x, dev: dev, devReserve: ability[reservable](dev, unable{}, log, "refuse new users")}
	if !dev.Outlives() {
		b.devHandOver = ability[handable](dev, nil, log, "hand its block device over")
	} else if h, ok := dev.(handable); ok { // optional: the next marsd finds such a device without it
		b.devHandOver = h
	}
	return b
}

// deadDevices returns what finds the failed devices of f; nil if nothing does.
func deadDevices(f FuseMaker, log *slog.Logger) DeadDevices {
	if f == nil {
		return nil
	}
	return ability[DeadDevices](f, nil, log, "find its failed predecessors")
}

// ability returns x as a T. If x does not implement T, ability logs what the device cannot do, and returns the fallback
// instead.
func ability[T any](x any, instead T, log *slog.Logger, action string) T {
	if t, ok := x.(T); ok {
		return t
	}
	if log != nil { // a released program can pass a replica without a log to New
		log.Info("this kind of device cannot " + action)
	}
	return instead
}

// unable is the fallback for the abilities that a replacement lacks.
type unable struct{}

func (unable) Reserve(string)               {}
func (unable) OldestRequest() time.Duration { return 0 }
func (unable) Requests() nbd.Backend        { return nil }
func (unable) Repair() (bool, error)        { return false, nil }
func (unable) Resume([]nbd.Handed) error    { return nil }
