package sim

import (
	"fmt"
	"slices"

	"mars/device"
	"mars/internal/format/schema"
)

// remoteClient has made one write, which no member need have confirmed, and has lost its connection.
// It tries each device that appears later.
type remoteClient struct {
	address string
	on      *node
	seen    *version
	block   int64
}

// clientModel has the clients of a scenario.
type clientModel struct {
	list     []remoteClient
	wentBack bool // a command may have lost writes, or the member that knew the epoch
}

// clientRegistry is the registry of a volume, as the request layer uses it for a client of the port.
type clientRegistry interface {
	device.ClientRegistry
	BeginWrite() (needsSync bool)
	EndWrite()
	BeginSync() (succeeded func())
}

// flushAsClient is flush for a client of the port.
func (d *modelDevice) flushAsClient() bool {
	succeeded := d.clients.BeginSync()
	if !d.flush() {
		return false
	}
	succeeded()
	return true
}

// visit connects a client, and cuts it off.
func (d *modelDevice) visit(address string) error {
	err := d.clients.Admit(0, address)
	if err == nil {
		d.clients.Release(0, address, true)
	}
	return err
}

// addClient attributes a written block to a new client.
func (m *model) addClient(d *modelDevice, block int64) {
	c := remoteClient{fmt.Sprint("2001:db8::", len(m.versions)), d.n, m.heads[d.n], block}
	if err := d.visit(c.address); err != nil {
		m.w.violation("P23", "%s refuses a new client: %v", d.n.name, err)
	}
	if m.pending(admitsClients) == nil {
		m.clients.list = append(m.clients.list, c)
	}
}

func admitsClients(c *command) bool { return c.args[0] == "admit-clients" || c.has("--admit-clients") }

// begin notes what a command may do to the clients.
func (x *clientModel) begin(c *command) {
	if admitsClients(c) {
		x.list = nil
	}
	x.wentBack = x.wentBack || c.has("--force") || slices.Contains([]string{"rewind", "failover", "leave-resource", "leave-cluster"}, c.args[0])
}

// checkClients: a new device refuses a client whose write it lacks, and no client unless writes can be gone.
func (m *model) checkClients(d *modelDevice, now state) {
	for _, c := range m.clients.list {
		if t := d.n.snapshot(); t == nil || (d.n != c.on && !schema.Client.Of(res, c.on.name, c.address).Exists(t)) {
			continue // its record has not arrived
		}
		had := c.seen.block(c.block)
		older := slices.Contains(commonBlocks(c.seen.state, now), c.block) && !m.rotten[c.block] && writeNumber(now.block(c.block)) < writeNumber(had)
		switch err := d.visit(c.address); {
		case err == nil && older:
			m.w.violation("P23", "a client has written %s, and reads %s on %s", describeBlock(had), describeBlock(now.block(c.block)), d.n.name)
		case err != nil && !m.clients.wentBack:
			m.w.violation("P23", "%s refuses a client although no write is gone: %v", d.n.name, err)
		}
	}
}

// writeNumber returns the place of a block in the order of all writes; 0 for initial data.
func writeNumber(block string) (n int) {
	fmt.Sscanf(block, "<write %d>", &n)
	return n
}
