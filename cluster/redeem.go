package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/daemon/peers"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// redeem presents the token of marsadm join-cluster to the member that has made it, and answers marsadm.
func (n *Node) redeem(ctx context.Context, request schema.Probe) {
	answer := symlinktree.MessageOK
	if err := n.presentToken(ctx, request); err != nil {
		answer = symlinktree.CutValue(strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if err := n.tree.Touch(schema.RedeemAnswer.Of(n.cfg.Node).To(answer)); err != nil {
		n.log.Error("cannot answer a request", logkey.Err, err)
	}
}

func (n *Node) presentToken(ctx context.Context, request schema.Probe) error {
	token, err := trust.ParseToken(request.Token)
	if err != nil {
		return err
	}
	addr, err := peers.DataAddr(request.Addr)
	if err != nil {
		return err
	}
	id, err := n.cfg.newIdentity(transport.NewSecret())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peers.ProbeTimeout)
	defer cancel()
	got, err := n.authenticator.Present(ctx, id, n.peersConfig().Transport, request.Peer, addr, token)
	if err != nil {
		return err
	}
	return n.cfg.storeSecrets(got.Secrets)
}

// storeSecrets writes the secrets that a joining node has got. A backup node gets none, and makes one for its own NBD
// port. Another secret is never replaced, because another cluster may need it.
func (c *Config) storeSecrets(list []transport.Secret) error {
	have, err := c.secret()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if len(list) == 0 {
			list = append(list, transport.NewSecret())
		}
		if err := os.MkdirAll(filepath.Dir(c.SecretFile), 0o700); err != nil {
			return err
		}
		return transport.ReplaceSecrets(c.SecretFile, list...)
	case err != nil || len(list) == 0 || slices.Equal(have, list[len(list)-1]):
		return err
	case c.Secret != "":
		return errors.New("MARS_SECRET of marsd is not the secret of this cluster: start marsd without it")
	}
	return fmt.Errorf("%s is not the secret of this cluster: remove that file", c.SecretFile)
}
