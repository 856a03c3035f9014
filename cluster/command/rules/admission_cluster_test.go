package rules

import "testing"

func TestCheckAddress(t *testing.T) {
	for _, v := range []string{"10.0.0.1", "10.0.0.1:7777", "::1", "[::1]:7777", "fe80::1%eth0", "[fe80::1%eth0]:7777", "127.0.0.2:1"} {
		if err := CheckAddress(v); err != nil {
			t.Errorf("%s is refused: %v", v, err)
		}
	}
	for _, v := range []string{"", "hosta", "10.0.0.300", "10.0.0.1:", "10.0.0.1:0", "10.0.0.1:65536", "10.0.0.1:x", ":7777", "[::1", "10.0.0.1 ", "1.2.3.4:5:6", "fe80::1", "[fe80::1]:7777", "10.0.0.1/24"} {
		if err := CheckAddress(v); err == nil {
			t.Errorf("%q is accepted as an address", v)
		}
	}
}
