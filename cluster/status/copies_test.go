package status

import "testing"

// FullestCopy never names a member whose disk is not a replica, however far its links say that it is.
func TestFullestCopy(t *testing.T) {
	for _, c := range []struct{ name, path, value, want string }{
		{"sound disk", "actual-b/is-attached", "1", "b"},
		{"exchanged disk", "actual-b/disk-differs", "8,64,log-000000001-a,8192", "c"},
		{"reinstalled machine", "actual-b/unconfirmed", "1", "c"},
		{"unfinished sync", "syncstatus-b", "0", "c"},
	} {
		l := fullLinks{links{"resource-r/size": "4096"}}
		for host, offset := range map[string]string{"a": "8192", "b": "8192", "c": "4096"} {
			l.links["resource-r/data-"+host] = "/dev/lv"
			l.links["resource-r/syncstatus-"+host] = "4096"
			l.links["resource-r/replay-"+host] = "log-000000001-a," + offset + ",0"
		}
		l.links["resource-r/"+c.path] = c.value
		if best, _, _ := FullestCopy(l, "r", "a"); best != c.want {
			t.Errorf("%s on b: the fullest copy is on %q, want %q", c.name, best, c.want)
		}
	}
}
