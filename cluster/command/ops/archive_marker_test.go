package ops

import (
	"encoding/json"
	"errors"
	"os"
	"testing"
)

func TestFindKnowsDiskByIdentity(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("disk", nil, 0o600), os.Mkdir("sub", 0o700)); err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(RestoreMarker{Command: "restore", Owner: "other," + diskIdentityOf("disk")})
	err := errors.Join(os.WriteFile(restoreMarkerPath("disk"), text, 0o600), os.Rename("disk", "renamed"),
		os.Symlink("../renamed", "sub/link"), os.WriteFile("disk", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for disk, want := range map[string]string{"renamed": restoreMarkerPath("disk"), "sub/link": restoreMarkerPath("disk"), "disk": "", "missing": ""} {
		if got := findRestoreMarker(disk); got != want {
			t.Errorf("%s has the marker %q, want %q", disk, got, want)
		}
	}
}
