package conf

import "testing"

func TestWarnsOfMisspeltLimit(t *testing.T) {
	for words, want := range map[string]int{"size=10G": 1, "limt=10g": 1, "max=2TB": 1, "rack=7 site=b": 0, "net=10G limit=1T": 0} {
		if list, err := AppendPools(nil, "fast dir=/pool "+words); err != nil || len(list[0].Warnings) != want {
			t.Errorf("%s: %#v, %v; want %d warnings", words, list, err, want)
		}
	}
}
