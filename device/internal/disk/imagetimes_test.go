package disk

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/storage/editsign"
)

// sealedImage returns a closed image file with its final times.
func sealedImage(t *testing.T) (path string, times []editsign.ImageTimes) {
	path = filepath.Join(t.TempDir(), "image")
	must(t, os.WriteFile(path, make([]byte, minSize), 0o600))
	d := openDisk(t, path)
	defer d.Close()
	must(t, d.ProbeImages())
	times, err := d.FinalImageTimes()
	must(t, err)
	return path, times
}

func timesOfClosed(t *testing.T, path string) []editsign.ImageTimes {
	d := openDisk(t, path)
	defer d.Close()
	times, err := d.ImageTimes()
	must(t, err)
	return times
}

// marsadm and marsd also open a disk only to check it.
func TestOpenKeepsImageTimes(t *testing.T) {
	path, sealed := sealedImage(t)
	if now := timesOfClosed(t, path); len(now) != 1 || !slices.Equal(now, sealed) {
		t.Errorf("the times have changed from %v to %v", sealed, now)
	}
}

func TestMappedWriteChangesImageTimes(t *testing.T) {
	path, sealed := sealedImage(t)
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	content, err := unix.Mmap(int(file.Fd()), 0, minSize, unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	content[0] = 1
	must(t, unix.Munmap(content))
	must(t, file.Close())
	if now := timesOfClosed(t, path); slices.Equal(now, sealed) {
		t.Errorf("the times are still %v", now)
	}
}

func TestRestOfTimeStep(t *testing.T) {
	wholeSecond := time.Unix(1000, 0)
	fine := wholeSecond.Add(time.Microsecond)
	for name, c := range map[string]struct {
		changed   time.Time
		age, want time.Duration
	}{
		"just written":        {fine, time.Millisecond, kernelTimeStep - time.Millisecond},
		"written earlier":     {fine, time.Second, 0},
		"only whole seconds":  {wholeSecond, time.Second, time.Second + kernelTimeStep},
		"the clock was ahead": {fine, -time.Hour, kernelTimeStep},
	} {
		if got := max(0, restOfTimeStep(c.changed, c.changed.Add(c.age))); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
