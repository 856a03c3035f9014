package kernel

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// unhex decodes hexadecimal digits, ignoring white space.
func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.Join(strings.Fields(s), ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The encoded messages equal those that Linux 6.12 accepted for a device with four connections. They were recorded on a
// little-endian machine.
func TestMessages(t *testing.T) {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		testutil.Skip(t, "recorded on a little endian machine")
	}
	for _, tc := range []struct {
		name    string
		got     func() ([]byte, error)
		want    string
		wantErr bool
	}{
		{name: "connect", got: func() ([]byte, error) {
			return (&Setup{Index: -1, Size: 256 << 20, BlockSize: 4096, ServerFlags: transmissionFlags, Timeout: 10 * time.Second,
				DeadConn: 300 * time.Second, Backend: "hosta/r0", Sockets: []int{9, 11}}).encode(true)
		}, want: `0c00 0200 0000001000000000   0c00 0300 0010000000000000
			0c00 0500 6d01000000000000   0c00 0600 0000000000000000
			0c00 0400 0a00000000000000   0c00 0800 2c01000000000000
			0d00 0a00 686f7374612f7230 00 000000
			1c00 0780  0c00 0180 0800 0100 09000000  0c00 0180 0800 0100 0b000000`},
		{name: "connect at an index", got: func() ([]byte, error) {
			return (&Setup{Index: 3, Size: 512, BlockSize: 512, ServerFlags: 1, Timeout: time.Second, DeadConn: time.Second, Sockets: []int{5}}).encode(true)
		}, want: `0800 0100 03000000  0c00 0200 0002000000000000   0c00 0300 0002000000000000
			0c00 0500 0100000000000000   0c00 0600 0000000000000000
			0c00 0400 0100000000000000   0c00 0800 0100000000000000
			1000 0780  0c00 0180 0800 0100 05000000`},
		{name: "reconfigure", got: func() ([]byte, error) {
			return (&Setup{Index: 0, Size: 1, BlockSize: 1, ServerFlags: 1, Timeout: 10 * time.Second, DeadConn: 300 * time.Second, Backend: "a/r", Sockets: []int{7}}).encode(false)
		}, want: `0800 0100 00000000  0c00 0400 0a00000000000000   0c00 0800 2c01000000000000
			0800 0a00 612f7200  1000 0780  0c00 0180 0800 0100 07000000`},
		{name: "reconfigure without an index", got: func() ([]byte, error) { return (&Setup{Index: -1}).encode(false) }, wantErr: true},
		{name: "resize", got: func() ([]byte, error) { return encodeResize(2, "a/r", 1<<30) },
			want: `0800 0100 02000000  0c00 0200 0000004000000000  0800 0a00 612f7200`},
		{name: "disconnect, status", got: func() ([]byte, error) { return encodeIndex(2) }, want: `0800 0100 02000000`},
	} {
		got, err := tc.got()
		if (err != nil) != tc.wantErr {
			t.Errorf("%s: error %v, want an error: %v", tc.name, err, tc.wantErr)
		} else if want := unhex(t, tc.want); !bytes.Equal(got, want) {
			t.Errorf("%s:\n%x, want\n%x", tc.name, got, want)
		}
	}
}

// Answers of the kernel are decoded, and malformed ones refused.
func TestAnswers(t *testing.T) {
	for in, want := range map[string]int{
		"0800 0100 00000000": 0, "0800 0100 07000000": 7, "0500 6300 01000000 0800 0100 02000000": 2,
	} {
		if got, err := decodeIndex(unhex(t, in)); err != nil || got != want {
			t.Errorf("index of %s: %d, %v, want %d", in, got, err, want)
		}
	}
	for _, in := range []string{"", "0800 0100 ffffffff", "0600 0100 0000", "0800 0200 01000000", "ff00 0100 00000000", "0000"} {
		if got, err := decodeIndex(unhex(t, in)); err == nil {
			t.Errorf("index of %q: %d, want an error", in, got)
		}
	}
	two := "2c00 0980  1400 0180 0800 0100 00000000 0500 0200 01 000000  1400 0180 0800 0100 01000000 0500 0200 00 000000"
	if got, err := decodeStatus(unhex(t, two)); err != nil || len(got) != 2 || !got[0] || got[1] {
		t.Errorf("status: %v, %v; want true, false", got, err)
	}
	if got, err := decodeStatus(nil); err != nil || len(got) != 0 {
		t.Errorf("status of an empty answer: %v, %v; want none", got, err)
	}
	for _, in := range []string{"1000 0980 0c00 0180 0500 0200 01 000000", "0c00 0980 1400 0180 0800 0100", "0c00 0980 0800 0180 0900 0100"} {
		if got, err := decodeStatus(unhex(t, in)); err == nil {
			t.Errorf("status of %q: %v, want an error", in, got)
		}
	}
}

func FuzzAnswers(f *testing.F) {
	f.Add([]byte{8, 0, 1, 0, 7, 0, 0, 0})
	f.Add(unhex(f, "1800 0980  1400 0180 0800 0100 00000000 0500 0200 01 000000"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if i, err := decodeIndex(b); err == nil && (i < 0 || i > maxIndex) {
			t.Errorf("index %d", i)
		}
		m, err := decodeStatus(b)
		for i := range m {
			if err == nil && (i < 0 || i > maxIndex) {
				t.Errorf("index %d", i)
			}
		}
	})
}
