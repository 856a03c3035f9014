// Package kube makes the few requests to the Kubernetes API that marscsi needs. They are plain reads and writes, so
// it does without client-go, which is several times as large as the rest of the program.
package kube

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// ErrNotAvailable means that an object does not exist, or that the account may not read it.
var ErrNotAvailable = errors.New("not available")

// AccountDir is the directory in which a pod finds the files of its service account.
const AccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// MarsName returns the name that a Kubernetes node has in the MARS cluster, which allows no dots. Kubernetes allows no
// underscores, so NodeName can undo this.
func MarsName(node string) string { return strings.ReplaceAll(node, ".", "_") }

// NodeName returns the name that a MARS node has in Kubernetes.
func NodeName(host string) string { return strings.ReplaceAll(host, "_", ".") }

// Client makes requests with a service account.
type Client struct {
	server, dir, namespace string
	http                   *http.Client
}

// InCluster returns the client of a pod whose account is in dir. It makes no request.
func InCluster(dir string) (*Client, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST is not set: this command runs in a pod")
	}
	ca, caErr := os.ReadFile(filepath.Join(dir, "ca.crt"))
	namespace, err := os.ReadFile(filepath.Join(dir, "namespace"))
	if err := cmp.Or(caErr, err); err != nil {
		return nil, fmt.Errorf("read the service account: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	return &Client{
		server: "https://" + net.JoinHostPort(host, port), dir: dir, namespace: string(namespace),
		http: &http.Client{Transport: transport, Timeout: 15 * time.Second},
	}, nil
}

// do makes a request below /api/v1, and decodes the answer. The body of a PATCH is a merge patch.
func (c *Client) do(ctx context.Context, method, path string, body []byte, answer any) error {
	token, err := os.ReadFile(filepath.Join(c.dir, "token")) // the kubelet replaces it regularly
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, c.server+"/api/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		var refusal struct{ Message string }
		_ = json.NewDecoder(resp.Body).Decode(&refusal) // a proxy answers without one
		if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusForbidden {
			return fmt.Errorf("%s %s: %w: %s", method, path, ErrNotAvailable, cmp.Or(refusal.Message, resp.Status))
		}
		return fmt.Errorf("%s %s: %s", method, path, cmp.Or(refusal.Message, resp.Status))
	}
	return json.NewDecoder(resp.Body).Decode(answer)
}

type object = map[string]any

// send makes a request with a JSON body, and ignores the answer.
func (c *Client) send(ctx context.Context, method, path string, content any) error {
	body, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return c.do(ctx, method, path, body, new(any))
}

func namespaced(namespace, kind, name string) string {
	return "namespaces/" + url.PathEscape(namespace) + "/" + kind + "/" + url.PathEscape(name)
}

// Host is a node with its address.
type Host struct{ Name, Address string }

// ReadyHosts returns the nodes with a ready pod that matches a label selector, in the namespace of the client.
func (c *Client) ReadyHosts(ctx context.Context, selector string) (hosts []Host, err error) {
	var pods struct {
		Items []struct {
			Spec   struct{ NodeName string }
			Status struct {
				HostIP     string
				Conditions []condition
			}
		}
	}
	err = c.do(ctx, http.MethodGet, "namespaces/"+c.namespace+"/pods?labelSelector="+url.QueryEscape(selector), nil, &pods)
	for _, p := range pods.Items {
		if slices.Contains(p.Status.Conditions, condition{"Ready", "True"}) {
			hosts = append(hosts, Host{p.Spec.NodeName, p.Status.HostIP})
		}
	}
	return hosts, err
}

// Secret is a Secret in the namespace of the client.
type Secret struct {
	Metadata struct {
		Name    string `json:"name"`
		Version string `json:"resourceVersion"`
	} `json:"metadata"`
	Data map[string][]byte `json:"data"`
}

// Secret reads a Secret.
func (c *Client) Secret(ctx context.Context, name string) (s Secret, err error) {
	err = c.do(ctx, http.MethodGet, namespaced(c.namespace, "secrets", name), nil, &s)
	return s, err
}

// UpdateSecret writes the data of a Secret. It fails if the Secret has changed since it was read.
func (c *Client) UpdateSecret(ctx context.Context, s Secret) error {
	return c.send(ctx, http.MethodPatch, namespaced(c.namespace, "secrets", s.Metadata.Name), s)
}
