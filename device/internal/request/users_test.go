package request

import "testing"

// A reserved device admits only clients that it knows, and connections that another process has admitted.
func TestUsers(t *testing.T) {
	var s Users
	first, again, stranger := &User{PID: 7}, &User{PID: 7}, &User{Host: "hostc"}
	want := func(when string, all, without7 int) {
		t.Helper()
		if a, b := s.OpenCount(0), s.OpenCount(7); a != all || b != without7 {
			t.Errorf("%s: %d users, %d without process 7; want %d and %d", when, a, b, all, without7)
		}
	}
	if err := s.Admit(first); err != nil {
		t.Fatal(err)
	}
	s.Reserve("hostb is primary")
	if err := s.Admit(stranger); err == nil || err.Error() != "hostb is primary" {
		t.Errorf("a new client of a reserved device: %v", err)
	}
	s.Release(stranger)
	want("after a refusal", 1, 0)
	s.Release(first)
	want("after the release", 0, 0)
	if err := s.Admit(again); err != nil {
		t.Errorf("a former client: %v", err)
	}
	s.Adopt(&User{PID: 8})
	want("after a handover", 2, 1)
	s.Reserve("")
	if err := s.Admit(stranger); err != nil {
		t.Errorf("after the reservation: %v", err)
	}
	want("at the end", 3, 2)
}
