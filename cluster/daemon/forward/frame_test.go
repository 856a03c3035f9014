package forward

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unicode/utf8"

	"mars/device/nbd"
	"mars/internal/testkit/testutil"
)

func encoded(f frame) []byte {
	var b bytes.Buffer
	w := bufio.NewWriterSize(&b, headerSize)
	f.write(w)
	w.Flush()
	return b.Bytes()
}

func decoded(p []byte) (frame, error) {
	return readFrame(bufio.NewReaderSize(bytes.NewReader(p), headerSize), new([]byte))
}

func payloadOf(ops ...nbd.Op) []byte { return bytes.Join(slices.Collect(encodeOps(ops)), nil) }

func TestGoldenFrame(t *testing.T) {
	const want = "0201000013000000" + "0200000000000000" + "0300000000000000" + "0400000000000000" +
		"0500000000000000" + "0600000000000000" + "0700000000000000" + "0000" + "0800000000000000" + "0100000000000000" + "09"
	if got := hex.EncodeToString(encoded(frame{kindWrite, 1, 2, 3, 4, Point{5, 6, 7}, payloadOf(writeOp(8, 9))})); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestFrameLimits(t *testing.T) {
	ofFrame := func(f frame) error { _, err := decoded(encoded(f)); return err }
	ofOps := func(p []byte) error { _, err := decodeOps(nil, p, 100); return err }
	ofExtents := func(list ...nbd.Extent) error { _, err := decodeExtents(nil, encodeExtents(list), 100, 9); return err }
	large := make([]byte, maxPayload+1)
	for name, c := range map[string]struct{ got, want error }{
		"largest payload": {ofFrame(frame{kind: kindWrite, payload: large[1:]}), nil},
		"larger payload":  {ofFrame(frame{kind: kindWrite, payload: large}), errMalformed},
		"largest read":    {ofFrame(frame{kind: kindRead, len: maxData}), nil},
		"larger read":     {ofFrame(frame{kind: kindRead, len: maxData + 1}), errMalformed},
		"no kind":         {ofFrame(frame{}), errMalformed},
		"unknown kind":    {ofFrame(frame{kind: kindResumed + 1}), errMalformed},
		"last byte":       {ofOps(payloadOf(writeOp(99, 1))), nil},
		"beyond the end":  {ofOps(payloadOf(writeOp(99, 1, 2))), syscall.EINVAL},
		"negative offset": {ofOps(payloadOf(writeOp(-1, 1))), syscall.EINVAL},
		"overflow":        {ofOps(payloadOf(nbd.Op{Kind: nbd.OpTrim, Off: 1, Len: math.MaxInt64})), syscall.EINVAL},
		"unknown op":      {ofOps(payloadOf(nbd.Op{Kind: nbd.OpZeroes + 1, Len: 1})), errMalformed},
		"no op":           {ofOps(nil), errMalformed},
		"missing data":    {ofOps(payloadOf(writeOp(0, 1))[:opSize]), errMalformed},
		"surplus data":    {ofOps(append(payloadOf(writeOp(0, 1)), 0)), errMalformed},
		"no extent":       {ofExtents(), errMalformed},
		"empty extent":    {ofExtents(nbd.Extent{}), errMalformed},
		"long extents":    {ofExtents(nbd.Extent{Len: 60}, nbd.Extent{Len: 41}), errMalformed},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
	f := failure(1, fmt.Errorf("x%s: %w", strings.Repeat("ä", maxText), syscall.ENOSPC))
	if err := f.err(); len(f.payload) > maxText || !errors.Is(err, syscall.ENOSPC) || !utf8.ValidString(err.Error()) {
		t.Errorf("a long error arrives as %q", err)
	}
}

var sampleFrames = []frame{
	{kind: kindWrite, tag: 1, payload: payloadOf(writeOp(5, 1, 2, 3), nbd.Op{Kind: nbd.OpZeroes, Off: 9, Len: 4096, NoHole: true})},
	{kind: kindRead, tag: 2, off: 512, len: 4096},
	{kind: kindReply, tag: 3, at: Point{1, 2, 3}, payload: encodeExtents([]nbd.Extent{{Len: 512}, {Len: 4096, State: 1}})},
	failure(4, errNotWriter),
}

// checkFrame: what the decoders accept lies within the device, and is encoded as it was.
func checkFrame(t *testing.T, p []byte) {
	f, err := decoded(p)
	if err != nil {
		return
	}
	if again := encoded(f); !bytes.HasPrefix(p, again[:2]) || !bytes.HasPrefix(p[4:], again[4:]) { // two bytes are reserved
		t.Fatalf("%x is encoded as %x", p, again)
	}
	ops, _ := decodeOps(nil, f.payload, maxData)
	for _, op := range ops {
		if op.Off < 0 || op.Len <= 0 || op.Off > maxData-op.Len || (op.Kind == nbd.OpWrite && int64(len(op.Data)) != op.Len) {
			t.Fatalf("%x gives %+v", p, op)
		}
	}
	if again, _ := decodeOps(nil, payloadOf(ops...), maxData); !reflect.DeepEqual(again, ops) {
		t.Fatalf("%+v arrives as %+v", ops, again)
	}
	extents, _ := decodeExtents(nil, f.payload, maxData, maxExtents)
	rest := int64(maxData)
	for _, x := range extents {
		if rest -= x.Len; x.Len <= 0 || rest < 0 {
			t.Fatalf("%x gives %+v", p, extents)
		}
	}
}

func FuzzFrame(f *testing.F) {
	for _, sample := range sampleFrames {
		f.Add(encoded(sample))
	}
	f.Fuzz(checkFrame)
}

func TestDamagedFrames(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for i := range testutil.ByTier(2000, 50000, 500000) {
		p := encoded(sampleFrames[i%len(sampleFrames)])
		if _, err := decoded(p[:rnd.IntN(len(p))]); err == nil {
			t.Fatalf("a part of %x is accepted", p)
		}
		for range 1 + rnd.IntN(3) {
			p[rnd.IntN(len(p))] = byte(rnd.Uint32())
		}
		checkFrame(t, p)
	}
}
