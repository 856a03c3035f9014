package cluster

import (
	"bytes"
	"fmt"
	"os"
	"testing"
)

// a was enlarged while it was cut off, and b became primary without knowing that. a has stopped before it could log
// anything, so no log makes the disks equal in the new part: it has to be synced.
func TestGrownInTwoPlaces(t *testing.T) { fakeTime(t, testGrownInTwoPlaces) }

func testGrownInTwoPlaces(t *testing.T) {
	a, b := members(t, "r0")
	b.stop()
	const larger = size + 1<<20
	for _, n := range []*testNode{a, b} {
		f, err := os.OpenFile(n.disk, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(bytes.Repeat([]byte(n.name), 1<<20)); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	a.stop()
	a.put(d0+"syncstatus-a", fmt.Sprint(larger), d0+"size", fmt.Sprint(larger))
	b.put(d0+"primary", "b")
	b.start()
	b.consentToStart()
	b.device("r0").Close()
	a.start()
	b.awaitLink(d0+"syncstatus-b", fmt.Sprint(larger))
	a.await("has the same disk, and reports that", func() bool {
		x, err := os.ReadFile(a.disk)
		y, yerr := os.ReadFile(b.disk)
		return err == nil && yerr == nil && bytes.Equal(x, y) && a.get(d0+"syncstatus-a") == fmt.Sprint(larger) && a.get(d0+"replay-a") == a.get(d0+"replay-b")
	})
	noSplit(t, a, b)
}
