package archive

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"mars/internal/storage/archive/store"
	"mars/internal/storage/archive/store/storetest"
	"mars/internal/storage/timeline"
)

// Each object has a bad upload below the right one, and the server falters.
func TestRestoreFromLaterVersions(t *testing.T) {
	w, server := newAuthor(t, 1, 8*blockSize), storetest.NewServer(t)
	w.image(Day, pointInTime{})
	w.log(time.Hour)
	w.note(Facts{})
	server.Set(func(b *storetest.Behaviour) { b.Versions, b.FailEvery = true, 11 })
	s := store.Retrying(server.Open(t), store.RetryLimit, func(string) {})
	for i, file := range w.files("*") {
		right, err := os.ReadFile(file)
		must(t, err)
		bad := bytes.Clone(right)
		bad[len(bad)-1]++
		for _, data := range [][]byte{bad[:len(bad)>>(i%2)], right} {
			must(t, s.Put(t.Context(), strings.TrimPrefix(file, w.root+"/"), data, time.Time{}))
		}
	}
	a, err := Open(t.Context(), s, testDir, w.key, time.Time{})
	must(t, err)
	must(t, restore(t, a, timeline.PointInTime{}, w.tip.data))
}
