//go:build e2e

package records

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const run = 4711

// written returns a file with the records [0, n) in a ring.
func written(t *testing.T, slots, n uint64) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	var acked []uint64
	w := Writer{Run: run, Slots: slots, To: n, Ack: func(seq uint64, _ time.Duration) { acked = append(acked, seq) }}
	if err := w.Write(OSFile{f}, nil); err != nil {
		t.Fatal(err)
	}
	if uint64(len(acked)) != n {
		t.Fatalf("%d records acknowledged, want %d", len(acked), n)
	}
	return f
}

func TestVerify(t *testing.T) {
	put := func(slot uint64, b []byte) func(*os.File) error {
		return func(f *os.File) error { _, err := f.WriteAt(b, int64(slot*Size)); return err }
	}
	flipped := Encode(run, 21)
	flipped[Size-1] ^= 0x40
	torn := append(bytes.Clone(Encode(run, 21)[:512]), Encode(run, 5)[512:]...)
	for _, tc := range []struct {
		name   string
		spoil  func(*os.File) error
		acked  uint64
		want   Report
		detail string
	}{
		{"all there", nil, 40, Report{Checked: 16, Newest: 39}, ""},
		{"a record that was not acknowledged", put(8, Encode(run, 40)), 40, Report{Checked: 16, Newest: 40}, ""},
		{"older record in a slot", put(5, Encode(run, 21)), 40, Report{Checked: 16, Lost: 1, Newest: 39}, "record 37 is lost, 21 is there"},
		{"nothing in a slot", put(5, make([]byte, Size)), 40, Report{Checked: 16, Lost: 1, Newest: 39}, "record 37 is lost, nothing"},
		{"one bit", put(5, flipped), 40, Report{Checked: 16, Damaged: 1, Newest: 39}, "number 21, first wrong byte 4095"},
		{"torn", put(5, torn), 40, Report{Checked: 16, Damaged: 1, Newest: 39}, "first wrong byte 512"},
		{"garbage", put(5, bytes.Repeat([]byte{7}, Size)), 40, Report{Checked: 16, Damaged: 1, Newest: 39}, "does not begin"},
		{"another run", put(5, Encode(run+1, 37)), 40, Report{Checked: 16, Damaged: 1, Newest: 39}, "of run 4712"},
		{"wrong slot", put(5, Encode(run, 38)), 40, Report{Checked: 16, Foreign: 1, Newest: 39}, "38 does not belong"},
		{"from the future", put(5, Encode(run, 53)), 40, Report{Checked: 16, Foreign: 1, Newest: 39}, "53 does not belong"},
		{"cut off", func(f *os.File) error { return f.Truncate(14*Size + 1) }, 40, Report{Checked: 16, Lost: 1, Damaged: 1, Newest: 39}, "slot 15: record 31 is lost"},
		{"only a few acknowledged", func(f *os.File) error { return f.Truncate(0) }, 3, Report{Checked: 3, Lost: 3, Newest: -1}, "slot 2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := written(t, 16, 40)
			if tc.spoil != nil {
				if err := tc.spoil(f); err != nil {
					t.Fatal(err)
				}
			}
			got, err := Verify(f, run, 16, tc.acked, 41)
			if err != nil {
				t.Fatal(err)
			}
			details := strings.Join(got.Details, "\n")
			if !strings.Contains(details, tc.detail) || (tc.detail == "") != (details == "") {
				t.Errorf("details %q, want %q", details, tc.detail)
			}
			if got.OK() != (tc.detail == "") {
				t.Errorf("OK() is %v", got.OK())
			}
			got.Details = nil
			if got.String() != tc.want.String() {
				t.Errorf("got  %v\nwant %v", got, tc.want)
			}
		})
	}
}

// failing is a file whose n-th operation fails.
type failing struct{ n int }

func (f *failing) step() error {
	f.n--
	if f.n < 0 {
		return syscall.EIO
	}
	return nil
}

func (f *failing) WriteAt(p []byte, _ int64) (int, error) { return len(p), f.step() }
func (f *failing) Fdatasync() error                       { return f.step() }

// TestWriterStopsAtAnError: a record is not acknowledged after a failed write or a failed sync.
func TestWriterStopsAtAnError(t *testing.T) {
	for n, want := range []string{"write record 0", "fdatasync after record 0", "write record 1", "fdatasync after record 1"} {
		acked := 0
		w := Writer{Run: run, Slots: 4, To: 100, Ack: func(uint64, time.Duration) { acked++ }}
		err := w.Write(&failing{n}, nil)
		if !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), want) {
			t.Errorf("%d: %v, want %q", n, err, want)
		}
		if acked != n/2 {
			t.Errorf("%d: %d acknowledged, want %d", n, acked, n/2)
		}
	}
	stop := make(chan struct{})
	w := Writer{Run: run, Slots: 4, To: 1 << 60, Ack: func(seq uint64, _ time.Duration) {
		if seq == 9 {
			close(stop)
		}
	}}
	if err := w.Write(&failing{1 << 30}, stop); err != nil {
		t.Error(err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte{})
	f.Add(make([]byte, Size))
	f.Add(Encode(run, 3))
	f.Fuzz(func(t *testing.T, b []byte) {
		seq, err := Decode(b, run)
		if err == nil && !bytes.Equal(b, Encode(run, seq)) {
			t.Fatalf("accepted a record that is not number %d", seq)
		}
	})
}
