package volume

import "testing"

func TestAfter(t *testing.T) {
	const with, without = "volumes=:4096+wal:4096", "volumes=:4096+-:4096"
	for _, c := range []struct{ name, own, record, want string }{
		{"growth", "4096", "8192", "8192"},
		{"an addition", "4096", with, with},
		{"a removal", with, without, without},
		{"a name that is used again", with, without + "+wal:4096", without + "+wal:4096"},
		{"a record that the replica has passed", without + "+:4096", with, without + "+:4096"},
		{"a removal before a later growth", with + "+wal:4096+:4096", without, "volumes=:4096+-:8192+:4096"},
		{"the growth of a volume that the replica has dropped", without, with + "+wal:4096", "volumes=:4096+-:8192"},
		{"other volumes", with, "12288", with},
		{"no record", with, "", with},
	} {
		own, _ := Parse(c.own)
		if got := AfterRecord(own, ParseRecord(recordPrefix+c.record)).String(); got != c.want {
			t.Errorf("%s: %s after %s is %s, want %s", c.name, c.own, c.record, got, c.want)
		}
	}
}

func TestParseRecord(t *testing.T) {
	l := Plain(4096).Grow("wal", 8192)
	if got := ParseRecord(RecordOf(l)); !got.Same(l) {
		t.Errorf("%s gives %v", RecordOf(l), got)
	}
	for _, token := range []string{"", "4096", "layout:", "layout:x", "layout:0", "layout:volumes=wal:4096", "mark-layout:4096"} {
		if got := ParseRecord(token); got != nil {
			t.Errorf("%q gives %v, want no layout", token, got)
		}
	}
}
