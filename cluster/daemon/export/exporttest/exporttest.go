// Package exporttest helps to replace an export in tests.
package exporttest

import (
	"context"
	"errors"
	"net"
	"time"

	"mars/device/kernel"
	"mars/device/nbd"
)

// NoSocket has the methods of export.Exported that do nothing for a device without a socket.
type NoSocket struct{}

func (NoSocket) OldestRequest() time.Duration          { return 0 }
func (NoSocket) Reserve(string)                        {}
func (NoSocket) Claim(context.Context) error           { return nil }
func (NoSocket) Repair() (bool, error)                 { return false, nil }
func (NoSocket) HandOver(context.Context) []nbd.Handed { return nil }
func (NoSocket) Resume([]nbd.Handed) error             { return nil }
func (NoSocket) Requests() nbd.Backend                 { return nil }
func (NoSocket) OpenCountWithout(int) int              { return 0 }
func (NoSocket) Cut()                                  {}

func (NoSocket) Join(net.Conn, []byte) (kernel.Conn, error) { return nil, errors.ErrUnsupported }
