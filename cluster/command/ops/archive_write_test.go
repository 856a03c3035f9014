package ops

import (
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/linux"
)

func TestPolicyTextNamesLock(t *testing.T) {
	if text := policyText(schema.ArchiveRetention{Keep: time.Hour, Lock: 2 * time.Hour}); !strings.Contains(text, "locked for 2h") {
		t.Errorf("%q does not name the lock", text)
	}
}

func TestFindMount(t *testing.T) {
	const fstab = "/dev/a / ext4 rw\n#h:/ /old nfs rw\nh:/ /my\\040share/ nfs4\nh:/ /late nfs " + beforeDaemon + "\n/dev/b /late/usb xfs noauto 0 0"
	for target, want := range map[string]mount{
		"/old/x": {}, "/later": {}, "s3://late": {},
		"/my share":   {"/my share", true, true},
		"/late/x":     {dir: "/late"},
		"/late/usb/x": {dir: "/late/usb", missing: true},
	} {
		if got := findMount(fstab, linux.MountTable{{Point: "/"}, {Point: "/late"}}, target); got != want {
			t.Errorf("%s: %+v, want %+v", target, got, want)
		}
	}
}
