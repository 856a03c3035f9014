package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"mars/cmd/marsadm/macro"
)

// viewState is a state of a resource, as seen from one node.
type viewState struct {
	name, node string
	use        string // files of testdata/base
	put        string
}

const replicaOff = `resource-r0/todo-hostb/attach -> 0
resource-r0/todo-hostb/connect -> 0
resource-r0/todo-hostb/sync -> 0
resource-r0/todo-hostb/allow-replay -> 0
resource-r0/actual-hostb/is-attached -> 0
resource-r0/actual-hostb/is-replaying -> 0`

const roleGone = `resource-r0/actual-hosta/is-primary -> 0
resource-r0/actual-hosta/if-on -> 0`

// viewStates are the columns of testdata/macros.txt.
var viewStates = []viewState{
	{"fresh", "hosta", "alone", `resource-r0/log-000000001-hosta = 0
resource-r0/replay-hosta -> log-000000001-hosta,0,0
resource-r0/version-000000001-hosta -> 11111111111111111111111111111111,log-000000001-hosta,0:`},
	{"syncing", "hostb", "pair", `resource-r0/syncstatus-hostb -> 25165824
resource-r0/actual-hostb/is-syncing -> 1
resource-r0/actual-hostb/ops-sync_rate -> 10
resource-r0/actual-hostb/amount-sync_rate -> 10240`},
	{"paused", "hostb", "pair lagging", `resource-r0/replay-hosta -> log-000000002-hosta,4194304,0 @-60
resource-r0/todo-hostb/allow-replay -> 0
resource-r0/actual-hostb/is-replaying -> 0
resource-r0/actual-hostb/amount-replay_rate -> 0`},
	{"detached", "hostb", "pair", replicaOff},
	{"following", "hostb", "pair lagging", `resource-r0/replay-hosta -> log-000000002-hosta,4194304,0 @-60
resource-r0/log-000000002-hosta -> .deleted @-1
resource-r0/actual-hostb/ops-file_rate -> 2
resource-r0/actual-hostb/ops-replay_rate -> 512`},
	{"primary", "hosta", "pair lagging", `resource-r0/log-000000002-hosta = 4194304
resource-r0/replay-hosta -> log-000000002-hosta,1048576,1048576 @-2
resource-r0/actual-hosta/open-count -> 1
resource-r0/actual-hosta/ops-if_rate -> 120
resource-r0/actual-hosta/amount-if_rate -> 480
resource-r0/actual-hosta/if-flying -> 3
resource-r0/actual-hosta/if-completion-stamp -> $NOW-1`},
	{"handover", "hostb", "pair lagging", "resource-r0/primary -> hostb\n" + roleGone},
	{"split", "hosta", "pair", `resource-r0/primary -> hostb
resource-r0/actual-hosta/is-replaying -> 1
resource-r0/actual-hostb/is-primary -> 1
resource-r0/actual-hostb/if-on -> 1
resource-r0/replay-hosta -> log-000000002-hosta,4194304,0 @-1200
resource-r0/version-000000002-hosta -> 22222222222222222222222222222222,log-000000002-hosta,4194304:11111111111111111111111111111111,log-000000001-hosta,8388608 @-1200
resource-r0/replay-hostb -> log-000000002-hostb,0,2097152 @-900
resource-r0/version-000000002-hostb -> 33333333333333333333333333333333,log-000000002-hostb,2097152:11111111111111111111111111111111,log-000000001-hosta,8388608 @-900
resource-r0/log-000000002-hosta = 4194304
` + roleGone},
	{"emergency", "hosta", "pair", `resource-r0/actual-hosta/has-emergency -> 1
resource-r0/actual-hosta/is-emergency -> 1
resource-r0/actual-hosta/msg-err-emergency -> $NOW-900 $NOW-900 no space left for logs`},
	{"guest", "hostb", "alone", "resource-r0/device-hostb -> r0"},
	{"dead", "hosta", "pair", `actual-hosta/time -> $NOW-600
resource-r0/actual-hosta/nbd-socket -> /run/mars/r0.sock
resource-r0/actual-hosta/msg-err-link -> $NOW-3 $NOW-3 it may vanish by itself`},
}

// everyState has links of all states; HOST stands for each of the two hosts.
const everyState = `actual-HOST/tree -> 0.1
actual-HOST/features -> 4,5,0x061f0000
actual-HOST/usable -> 4,5,0x02060000
actual-HOST/used-log-digest -> 262144
actual-HOST/used-net-digest -> 131072
actual-HOST/used-log-compression -> 0
actual-HOST/used-net-compression -> 33554432
actual-HOST/rest-space -> 29
actual-HOST/total-space -> 100
actual-HOST/msg-wrn-clock -> $NOW-90 $NOW-90 the clock is slow
defaults-HOST/sync-limit -> 2
defaults/enabled-log-compressions -> 0x02000000
defaults/enabled-net-compressions -> 0x06000000
defaults/disabled-log-digests -> 0x00100000
defaults/disabled-net-digests -> 0x00110000
resource-r0/todo-hosta/emergency-limit -> 20
resource-r0/systemd-start-unit -> app.service
resource-r0/systemd-stop-unit -> app-stop.service`

// macroRow has the output of a macro: in most states, and in the others.
type macroRow struct {
	name, most string
	other      map[string]string
}

// readMacros reads testdata/macros.txt.
func readMacros(t *testing.T) (rows []macroRow) {
	data, err := os.ReadFile("testdata/macros.txt")
	must(t, err)
	for line := range strings.SplitSeq(string(data), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		cells := strings.Split(line, " ; ")
		name, most, _ := strings.Cut(cells[0], " = ")
		row := macroRow{strings.TrimSpace(name), unquoted(most), map[string]string{}}
		for _, c := range cells[1:] {
			state, value, ok := strings.Cut(c, "=")
			if !ok || !slices.ContainsFunc(viewStates, func(s viewState) bool { return s.name == state }) {
				t.Fatalf("bad cell %q of %s", c, name)
			}
			row.other[state] = unquoted(value)
		}
		rows = append(rows, row)
	}
	return rows
}

// unquoted returns a value of testdata/macros.txt; "" stands for an empty one.
func unquoted(value string) string { return strings.TrimPrefix(value, `""`) }

// TestMacros compares every macro in every state with testdata/macros.txt.
func TestMacros(t *testing.T) {
	t.Parallel()
	rows := readMacros(t)
	for _, m := range macro.All() {
		if !slices.ContainsFunc(rows, func(r macroRow) bool { return r.name == m.Name }) {
			t.Errorf("testdata/macros.txt has no row for %s", m.Name)
		}
	}
	var text strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&text, "%%call{%s}\x00", row.name)
	}
	for _, s := range viewStates {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, s.node)
			r.use(strings.Fields(s.use)...)
			for _, host := range []string{"hosta", "hostb"} {
				r.put(strings.ReplaceAll(everyState, "HOST", host))
			}
			r.put(s.put)
			res := r.run("view", "r0", "--macro="+text.String())
			got := strings.Split(res.out, "\x00")
			if res.code != 0 || len(got) != len(rows)+1 {
				t.Fatalf("exit %d, %d values for %d macros: %s", res.code, len(got)-1, len(rows), res.err)
			}
			for i, row := range rows {
				want, ok := row.other[s.name]
				if !ok {
					want = row.most
				}
				if got := strings.ReplaceAll(got[i], "\n", `\n`); got != want {
					t.Errorf("%s is %q, want %q", row.name, got, want)
				}
			}
		})
	}
}
