package disk

import (
	"errors"
	"os"
	"testing"
)

// A logical volume is known by its UUID, so that another one of the same name gets no map of empty ranges.
func TestUUIDOfLogicalVolume(t *testing.T) {
	dir := t.TempDir() + "/"
	err := errors.Join(os.Mkdir(dir+"queue", 0o700), os.Mkdir(dir+"dm", 0o700), os.WriteFile(dir+"dm/uuid", []byte("LVM-abc\n"), 0o600))
	if got := uuidIn(dir); err != nil || got != "LVM-abc" {
		t.Errorf("got %q, %v", got, err)
	}
}
