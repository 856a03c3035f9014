package archive

import (
	"errors"
	"testing"
	"time"

	"mars/internal/storage/archive/store"
	"mars/internal/sys/vfs"
)

func TestSettingsNeedRestoreKey(t *testing.T) {
	w := newAuthor(t, 1, blockSize)
	writer, err := ParseKey([]byte(w.key.WriterText()))
	must(t, err)
	var sealed Sealed
	for _, document := range []string{"first", "second"} {
		sealed, err = writer.Seal([]byte(document), sealed)
		must(t, err)
		w.note(Facts{Settings: sealed, End: Deleted})
	}
	if again, _ := writer.Seal([]byte("second"), sealed); string(again.Blob) != string(sealed.Blob) {
		t.Error("an unchanged document needs a new note")
	}
	read := func(k Key) ([]byte, End, error) {
		s, _ := store.Open(w.root, store.Credentials{}, vfs.OS, time.Now)
		a, err := Open(t.Context(), s, testDir, k, time.Time{})
		must(t, err)
		return a.Settings(t.Context())
	}
	if document, end, err := read(w.key); string(document) != "second" || end != Deleted {
		t.Errorf("%q, %q, %v", document, end, err)
	}
	if _, _, err := read(writer); !errors.Is(err, errWriterKey) {
		t.Errorf("the writer key gives %v", err)
	}
}
