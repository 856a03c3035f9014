package transport

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

func TestSecretOfAnotherUser(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if err := WriteSecret(path, NewSecret()); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(path, 4711, -1); err != nil {
		testutil.Skip(t, "only root can give a file away: "+err.Error())
	}
	if _, err := LoadSecrets(path); err == nil || !strings.Contains(err.Error(), "belongs to user 4711") {
		t.Errorf("loading it: %v", err)
	}
}
