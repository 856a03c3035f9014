package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/transport"
)

// This file lets the nodes of Kubernetes form one MARS cluster.
//
// The manifests have an empty Secret. The first node that fills it is the founder, and creates the cluster. Each other
// node takes the cluster secret from there, and joins a node whose marsd is ready.
//
// # Guarantees
//
//   - Only one node creates a cluster. A founder that has lost its disk joins like any other node.
//   - A node that was killed at any step continues when it starts again.
//   - The cluster admits nodes by its secret also after one was removed, unless an administrator requires tokens.
//   - A member starts although the Kubernetes API does not answer.

// Names in the manifests.
const (
	secretName  = "mars-cluster"
	keySecret   = "secret"
	keyFounder  = "founder"
	podSelector = "app.kubernetes.io/name=marsd"
)

// bootstrapAPI is the part of kube.Client that a node needs.
type bootstrapAPI interface {
	Secret(ctx context.Context, name string) (kube.Secret, error)
	UpdateSecret(ctx context.Context, s kube.Secret) error
	ReadyHosts(ctx context.Context, selector string) ([]kube.Host, error)
}

// bootstrapNode is a node whose marsd does not run yet.
type bootstrapNode struct {
	kube.Host
	SecretFile string
	Admin      *admin.Client
	API        bootstrapAPI
	Log        *slog.Logger
}

// WriteSettings writes the settings of marsd to a file: the name of the node, followed by NODE.conf of dir or else by
// marsd.conf. marsadm reads the name from that file, too.
func (n *bootstrapNode) WriteSettings(dir, file string) error {
	text, err := os.ReadFile(filepath.Join(dir, n.Name+".conf"))
	if errors.Is(err, fs.ErrNotExist) {
		text, err = os.ReadFile(filepath.Join(dir, "marsd.conf"))
	}
	if err != nil {
		return err
	}
	const format = "# Written from the ConfigMap at each start.\nnode = %s\n%s"
	return os.WriteFile(file, fmt.Appendf(nil, format, kube.MarsName(n.Name), text), 0o644)
}

// Enter returns when the node is in the cluster, or has a request to join it, which marsd then carries out.
func (n *bootstrapNode) Enter(ctx context.Context) error {
	st, err := n.Admin.NodeStatus(ctx)
	if err != nil {
		return err
	}
	if st.Joined {
		if err := n.updateSecret(ctx); err != nil {
			n.Log.Warn("cannot check the Secret that new nodes need", logkey.Err, err)
		}
		if !st.HasAdmission {
			n.keepAdmittingBySecret(ctx)
		}
		return nil
	}
	for ; ctx.Err() == nil; wait.Sleep(ctx, 2*time.Second) {
		if err = n.createOrJoin(ctx); err == nil {
			return nil
		}
		n.Log.Info("this node is not in the cluster yet", logkey.Err, err)
	}
	return context.Cause(ctx)
}

// keepAdmittingBySecret sets the admission of a cluster that has no such setting. Otherwise the removal of a node would
// make it require tokens, which new nodes do not have. A failure does not stop marsd, and the next start tries again.
func (n *bootstrapNode) keepAdmittingBySecret(ctx context.Context) {
	if _, err := n.Admin.RequireToken(ctx, false, admin.Options{}); err != nil {
		n.Log.Warn("cannot let new nodes join by the Secret: run marsadm set-admission secret", logkey.Err, err)
	}
}

// updateSecret runs on a node that is already a member. It removes the name of the founder from the Secret, because the
// founder would create a second cluster after the loss of its tree. It also fills an empty Secret, as after the
// manifests were deleted and applied again.
func (n *bootstrapNode) updateSecret(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // applications wait for marsd meanwhile
	defer cancel()
	shared, err := n.API.Secret(ctx, secretName)
	if err == nil && len(shared.Data[keyFounder]) > 0 {
		shared.Data[keyFounder] = nil
		return n.API.UpdateSecret(ctx, shared)
	}
	if err != nil || len(shared.Data) > 0 {
		return err
	}
	own, err := transport.LoadSecret(n.SecretFile)
	if err != nil {
		return err
	}
	shared.Data = map[string][]byte{keySecret: []byte(own.Hex())}
	return n.API.UpdateSecret(ctx, shared)
}

// createOrJoin makes one attempt.
func (n *bootstrapNode) createOrJoin(ctx context.Context) error {
	shared, err := n.API.Secret(ctx, secretName)
	if err != nil {
		return err
	}
	peers, err := n.API.ReadyHosts(ctx, podSelector)
	if err != nil {
		return err
	}
	peers = slices.DeleteFunc(peers, func(h kube.Host) bool { return h.Name == n.Name })
	if len(peers) > 0 {
		return n.join(ctx, shared, peers[rand.N(len(peers))])
	}
	own, err := n.ownSecret()
	if err != nil {
		return err
	}
	if len(shared.Data) == 0 {
		shared.Data = map[string][]byte{keySecret: []byte(own.Hex()), keyFounder: []byte(n.Name)}
		if err := n.API.UpdateSecret(ctx, shared); err != nil {
			return err
		}
	}
	// The name alone proves nothing: a founder that was installed again has it, too.
	if string(shared.Data[keyFounder]) != n.Name || string(shared.Data[keySecret]) != own.Hex() {
		return errors.New("no member has a marsd that is ready")
	}
	if _, err := n.Admin.CreateCluster(ctx, admin.ClusterOptions{Address: n.Address}); err != nil {
		return err
	}
	n.keepAdmittingBySecret(ctx)
	return nil
}

// ownSecret returns the secret in the file of this node, which it creates if it is missing.
func (n *bootstrapNode) ownSecret() (transport.Secret, error) {
	secret, err := transport.LoadSecret(n.SecretFile)
	if errors.Is(err, fs.ErrNotExist) {
		secret = transport.NewSecret()
		err = transport.ReplaceSecrets(n.SecretFile, secret)
	}
	return secret, err
}

func (n *bootstrapNode) join(ctx context.Context, shared kube.Secret, peer kube.Host) error {
	secret, err := transport.ParseSecret(string(shared.Data[keySecret]))
	if err != nil {
		return fmt.Errorf("read the Secret %s, which a member fills when its marsd starts: %w", secretName, err)
	}
	if len(shared.Data[keyFounder]) > 0 { // the cluster exists, so no node may create one any more
		shared.Data[keyFounder] = nil
		if err := n.API.UpdateSecret(ctx, shared); err != nil {
			return err
		}
	}
	if err := transport.ReplaceSecrets(n.SecretFile, secret); err != nil {
		return err
	}
	_, err = n.Admin.JoinCluster(ctx, kube.MarsName(peer.Name), admin.ClusterOptions{
		Options: admin.Options{NoWait: true}, Address: n.Address, PeerAddress: peer.Address,
	})
	return err
}
