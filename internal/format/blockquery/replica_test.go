package blockquery

import (
	"reflect"
	"testing"
)

const sample = `{"from":"log-000000001-a,64,00000000000000ff","to":"log-000000002-b,0,0000000000000000"}` + "\nda\nta"

func TestFormat(t *testing.T) {
	if a, err := DecodeAnswer([]byte(sample), 5); err != nil || a.From.ID != 255 || string(a.Encode()) != sample {
		t.Errorf("got %+v, %v", a, err)
	}
	if _, err := DecodeAnswer([]byte(sample), 6); err == nil {
		t.Error("a short answer is accepted")
	}
}

func FuzzReplicaDecode(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, p []byte) {
		a, err := DecodeAnswer(p, 5)
		if err != nil {
			return
		}
		if again, err := DecodeAnswer(a.Encode(), 5); err != nil || !reflect.DeepEqual(a, again) {
			t.Errorf("%+v becomes %+v, %v", a, again, err)
		}
	})
}
