package libvirt

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// libvirt's call "prepare" does not tell a migration from a start, so the call "migrate" before it leaves a note. A
// start must not use a leftover note, because the new guest would then get the disks as soon as the guest on the other
// host stops.

// noteLife is how long a note is valid. libvirt makes the two calls in one request.
const noteLife = 10 * time.Second

// noteIncoming notes that a guest migrates to this host.
func (h Hook) noteIncoming(guest string) error {
	if err := os.MkdirAll(h.NoteDir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(h.NoteDir, guest), []byte(h.definedAt(guest)), 0o600)
}

// takeIncoming removes the note of a guest, and reports whether it was valid.
func (h Hook) takeIncoming(guest string) bool {
	path := filepath.Join(h.NoteDir, guest)
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	text, err := os.ReadFile(path)
	return err == nil && os.Remove(path) == nil && time.Since(info.ModTime()).Abs() < noteLife && string(text) == h.definedAt(guest)
}

// definedAt identifies the stored definition of a guest. An offline migration replaces that, and never calls "prepare".
func (h Hook) definedAt(guest string) string {
	info, err := os.Stat(filepath.Join(h.GuestDir, guest+".xml"))
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.ModTime().UnixNano())
}
