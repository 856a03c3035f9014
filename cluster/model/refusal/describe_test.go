package refusal

import "testing"

func TestLossHidesNoFailure(t *testing.T) {
	loss := Salvaged.New("", "a block is lost")
	for want, list := range map[Code]List{
		Salvaged: {loss, loss},
		Timeout:  {loss, &TimeoutError{}, loss},
		NoSpace:  {loss, &TimeoutError{}, NoSpace.New("", "the pool is full")},
	} {
		if got := CodeOf(list); got != want || IsFinished(list) != (want == Salvaged) {
			t.Errorf("the code is %s, want %s; finished: %v", got, want, IsFinished(list))
		}
	}
}
