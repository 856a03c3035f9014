package replica

import (
	"testing"

	"mars/device"
)

func TestEngineHasControls(t *testing.T) {
	space := device.SpaceOf(new(device.Engine))
	if _, ok := space.(Controls); !ok {
		t.Errorf("%T lacks a method of Controls", space)
	}
}
