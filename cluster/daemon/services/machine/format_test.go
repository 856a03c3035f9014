package machine

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/testkit/testutil"
)

// newFormatBench has a volume without a mount, whose signature is the content of the file image. mkfs is a script.
func newFormatBench(t *testing.T, mkfs string) *bench {
	b := newBench(t)
	b.write("image", "")
	b.write("bin/wipefs", "#!/bin/sh\nread type <$4; echo $type")
	b.write("bin/mkfs.ext4", "#!/bin/sh\n"+mkfs)
	t.Setenv("PATH", b.path("bin"))
	b.target.Wish.Volumes = []service.Volume{{Name: "v", Filesystem: "ext4"}}
	b.target.Devices = map[string]string{"v": b.path("image")}
	return b
}

func TestNextMarsdSeesFormat(t *testing.T) {
	b := newFormatBench(t, "read type <$2.pipe; echo done; echo $type >$2")
	b.must(unix.Mkfifo(b.path("image.pipe"), 0o600))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := b.Format(ended, b.target, "v"); !errors.Is(err, context.Canceled) {
		t.Fatalf("the format has ended with %v", err)
	}
	b.restart()
	if got := b.look().Formatting; !slices.Equal(got, []string{"v"}) || !slices.Contains(b.host.Left(), "db") {
		t.Errorf("the next marsd sees mkfs on %q of %q", got, b.host.Left())
	}
	if state, err := b.Look(t.Context(), services.Target{}); err != nil || len(state.Formatting) != 1 {
		t.Errorf("after the end of the keys, marsd sees mkfs on %q: %v", state.Formatting, err)
	}
	b.must(os.WriteFile(b.path("image.pipe"), []byte("ext4\n"), 0o600))
	testutil.WaitFor(t, time.Minute, "mkfs has ended", func() bool { return len(b.Formatting()) == 0 })
	b.must(b.Probe(t.Context(), b.target))
}

func TestProbeFindsFailedFormat(t *testing.T) {
	b := newFormatBench(t, "echo too small >&2; exit 1")
	formatErr := b.Format(t.Context(), b.target, "v")
	b.restart()
	b.start()
	for _, err := range []error{formatErr, b.Probe(t.Context(), b.target)} {
		if err == nil || !strings.Contains(err.Error(), "too small") {
			t.Errorf("the error is %v", err)
		}
	}
	if got := b.look().Unproven; len(got) != 1 {
		t.Errorf("without a file system, %q are unproven", got)
	}
	b.write("image", "ext4\n")
	b.must(b.Probe(t.Context(), b.target))
	if got := b.look().Unproven; len(got) > 0 {
		t.Errorf("after mkfs by hand, %q are unproven", got)
	}
}

func TestFormatServesProjectQuota(t *testing.T) {
	testutil.Program(t, "mkfs.ext4")
	testutil.Program(t, "dumpe2fs")
	testutil.Program(t, "wipefs")
	b := newBench(t)
	b.write("image", "")
	b.must(os.Truncate(b.path("image"), 16<<20))
	b.target.Wish.Volumes[0].Filesystem = "ext4"
	b.target.Wish.Volumes[0].Options = "noatime,prjquota"
	b.target.Devices[""] = b.path("image")
	b.must(b.Format(t.Context(), b.target, ""))
	if lacksFeature(t.Context(), b.path("image"), "project") {
		t.Error("the kernel would not mount the new file system with prjquota")
	}
}
