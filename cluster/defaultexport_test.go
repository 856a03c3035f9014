package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
)

const defaultExportLink = "defaults/nbd-default-export"

// dialDefault connects to the NBD port without an export name, and returns the export that it gets.
func (n *testNode) dialDefault() (export string, err error) {
	r, err := nbdclient.DialRaw(context.Background(), "tcp", n.cfg.NBDTCP)
	if err != nil {
		return "", err
	}
	defer r.Close()
	if err := r.ClientFlags(uint32(nbdproto.FlagFixedNewstyle)); err != nil {
		return "", err
	}
	list, err := r.OptionReplies(nbdproto.OptInfo, nbdclient.InfoData("", nbdproto.InfoName))
	for _, rep := range list {
		if name, ok := bytes.CutPrefix(rep.Data, []byte{0, byte(nbdproto.InfoName)}); ok && rep.Type == nbdproto.RepInfo {
			return string(name), nil
		}
		if rep.Type&nbdproto.RepErr != 0 {
			return "", errors.New(string(rep.Data))
		}
	}
	return "", fmt.Errorf("%d replies without a name: %w", len(list), err)
}

// withPort gives the node an NBD port without TLS.
func (n *testNode) withPort() {
	host, _, _ := net.SplitHostPort(n.cfg.Bind)
	n.cfg.NBDTCP, n.cfg.NBDTLS.Mode = net.JoinHostPort(host, strconv.Itoa(freePort(n.t, host))), TLSOff
}

func (n *testNode) wantDefault(export string) {
	n.t.Helper()
	if got, err := n.dialDefault(); err != nil || got != export {
		n.t.Fatalf("a client without an export name gets %q (%v), want %q", got, err, export)
	}
}

func (n *testNode) refusesDefault(text string) {
	n.t.Helper()
	if got, err := n.dialDefault(); err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(err.Error(), "--nbd-default-export") {
		n.t.Fatalf("a client without an export name gets %q, %v; want an error with %q and the flag", got, err, text)
	}
}

// The default export of the NBD port changes only on request: not when other resources are created or served, and not
// when its resource is deleted.
func TestDefaultExport(t *testing.T) {
	t.Parallel()
	n := newTestNodes(t, "a")["a"]
	n.withPort()
	n.makeDisk('A')
	n.start()
	n.refusesDefault("no resource or several")
	n.create("r0")
	n.device("r0").Close()
	n.wantDefault("r0")
	n.awaitLink(defaultExportLink, "r0")
	n.awaitLink("actual-a/nbd-default-export", "r0")

	// r1 replaces r0.
	n.put("resource-r0/primary", symlinktree.NoHost)
	n.awaitLink("resource-r0/actual-a/if-on", "0")
	n.refusesDefault(`"r0"`)
	n.put("resource-r0/todo-a/attach", "0")
	n.awaitLink("resource-r0/actual-a/is-attached", "0")
	n.create("r1")
	n.device("r1").Close()
	n.refusesDefault(`"r0"`)
	n.edit(func(tr *symlinktree.Tree) error { return tr.Delete("resource-r0/size") })
	n.stop()
	n.start()
	n.device("r1").Close()
	n.refusesDefault(`"r0"`)

	// It changes on request, for the cluster or for one node.
	n.put(defaultExportLink, "r1")
	n.await("the new default export", func() bool { got, err := n.dialDefault(); return err == nil && got == "r1" })
	n.put(defaultExportLink, symlinktree.NoHost)
	n.await("no default export", func() bool { _, err := n.dialDefault(); return err != nil })
	n.stop()
	n.cfg.NBDDefaultExport = "r1"
	n.start()
	n.device("r1").Close()
	n.wantDefault("r1")
}

// While another node uses another default export, as it has stored earlier, each node chooses for itself.
func TestDefaultExportBesideOtherChoice(t *testing.T) {
	t.Parallel()
	n := newTestNodes(t, "a")["a"]
	n.withPort()
	n.makeDisk('A')
	n.put("ips/ip-old", "127.0.0.99", "actual-old/nbd-default-export", "r1")
	n.start()
	n.create("r0")
	n.device("r0").Close()
	n.wantDefault("r0")
	local := "local-a/nbd-default-export"
	if v, w := n.get(defaultExportLink), n.get(local); v != "" || w != "r0" {
		t.Errorf("the cluster-wide link is %q, want none; the local one is %q, want r0", v, w)
	}
	n.put("resource-r1/size", "4096")
	n.stop()
	n.start()
	n.device("r0").Close()
	n.wantDefault("r0")
	n.put("actual-old/nbd-default-export", symlinktree.NoHost)
	n.await("the link of the cluster", func() bool { n.wantDefault("r0"); return n.get(defaultExportLink) == "r0" })
	if v := n.get(local); v != "" {
		t.Errorf("%s is still %q", local, v)
	}
}
