package job

import "testing"

// A marsadm that expects a position takes only a clone without lost ranges for complete.
func TestFilled(t *testing.T) {
	for text, lostBytes := range map[string]int64{"log-000000001-a,7": 0, "0+4096 8192+512 log-000000001-a,7": 4608} {
		var f Filled
		if err := f.UnmarshalText([]byte(text)); err != nil || f.BadBlocks.Bytes() != lostBytes {
			t.Errorf("%q gives %v, %v", text, f, err)
		}
		if again, _ := f.MarshalText(); string(again) != text {
			t.Errorf("%q becomes %q", text, again)
		}
		err := new(Position).UnmarshalText([]byte(text))
		if (err == nil) != (lostBytes == 0) {
			t.Errorf("%q as a position: %v", text, err)
		}
	}
}
