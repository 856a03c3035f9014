package status

import (
	"fmt"
	"hash/crc32"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/message"
)

// Daemon has facts about marsd of this machine that are not in the tree.
type Daemon struct {
	Locked    bool            // it holds the lock of its root
	Measured  *Measured       // nil: no measurement since the last boot
	TreeFault message.Message // why the tree cannot be written, if so
}

// Measured is what marsd has measured with the monotonic clock of the machine. Durations count up to now.
type Measured struct {
	Age       time.Duration // time since the measurement
	Silent    map[string]Silence
	TreeFault message.Message // why marsd could not write its heartbeat, if so
}

// Silence is the time since the last contact with a node. A heartbeat that another node has stored is no contact.
type Silence struct {
	For     time.Duration
	AtLeast bool // no contact since marsd was started, or since it has stood still
	Relayed bool // a later heartbeat has arrived with a delay, so that node has outlived the contact
	Calls   bool // it still contacts this node, so it runs
}

// Encode returns the measurement as text for other processes of this machine. uptime is the monotonic clock, boot
// identifies the present boot.
func (m Measured) Encode(boot string, uptime time.Duration) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "boot %s\nuptime %.3f\n", boot, uptime.Seconds())
	if m.TreeFault.Text != "" { // in one word, because a line of three words is about a host
		fmt.Fprintf(&b, "fault %s\nfault-reason %s\n", url.QueryEscape(m.TreeFault.Text), url.QueryEscape(m.TreeFault.Reason.String()))
	}
	for _, host := range slices.Sorted(maps.Keys(m.Silent)) {
		s, word := m.Silent[host], "last"
		if s.AtLeast {
			word = "before"
		} else if s.Relayed {
			word = "relayed"
		}
		fmt.Fprintf(&b, "%s %s %.3f", host, word, (uptime - s.For).Seconds())
		if s.Calls {
			b.WriteString(" calls")
		}
		b.WriteString("\n")
	}
	text := b.String()
	return fmt.Appendf(nil, "%ssum %08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// ParseMeasured parses the result of Encode. It returns nil if the text is from an earlier boot or incomplete.
func ParseMeasured(data []byte, boot string, uptime time.Duration) *Measured {
	i := strings.LastIndex(string(data), "\nsum ") + 1
	text, sum := string(data[:i]), strings.TrimPrefix(string(data[i:]), "sum ")
	if len(sum) < 8 || boot == "" || sum[:8] != fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) {
		return nil
	}
	m := &Measured{Age: -1, Silent: make(map[string]Silence)}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		since := func() time.Duration {
			seconds, err := strconv.ParseFloat(f[min(len(f)-1, 2)], 64)
			if err != nil {
				return -1
			}
			return max(0, uptime-time.Duration(seconds*float64(time.Second)))
		}
		switch {
		case len(f) == 2 && f[0] == "boot" && f[1] != boot:
			return nil
		case len(f) == 2 && f[0] == "uptime":
			m.Age = since()
		case len(f) == 2 && f[0] == "fault":
			m.TreeFault.Text, _ = url.QueryUnescape(f[1]) // the sum has proved it
		case len(f) == 2 && f[0] == "fault-reason":
			reason, _ := url.QueryUnescape(f[1])
			m.TreeFault.Reason = message.ParseReason(reason)
		case len(f) >= 3:
			m.Silent[f[0]] = Silence{For: since(), AtLeast: f[1] == "before", Relayed: f[1] == "relayed", Calls: len(f) > 3}
		}
	}
	if m.Age < 0 {
		return nil
	}
	return m
}
