package ops

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/storage/archive"
)

// The life of a marker begins with the interruption, however long the restore has run.
func TestLongRestoreResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := t.TempDir() + "/marker"
		m, _ := resume(path, "", &RestoreSource{}, "disk")
		place := new(archive.Place)
		place.Chain = new(archive.Chain)
		m.during(nil, place, func() error {
			os.Chtimes(path, time.Time{}, time.Now()) // the file has got the time of the machine
			time.Sleep(2 * markerLife)
			return errors.New("interrupted")
		})
		for _, want := range []bool{true, false} {
			if _, resumed := resume(path, "", &RestoreSource{}, "disk"); resumed != want {
				t.Errorf("resumed: %v, want %v", resumed, want)
			}
			time.Sleep(markerLife)
		}
	})
}
