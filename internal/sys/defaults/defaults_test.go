package defaults

import "testing"

func TestFill(t *testing.T) {
	type settings struct {
		Name string
		N    int
		F    func() int
	}
	got := Fill(settings{N: 2}, settings{"a", 1, func() int { return 3 }})
	if got.Name != "a" || got.N != 2 || got.F() != 3 {
		t.Errorf("Fill returned %+v, want a, 2 and the default function", got)
	}
}
