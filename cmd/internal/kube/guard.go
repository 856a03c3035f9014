package kube

import (
	"context"
	"errors"
	"net/http"
)

// guardName is the label of the guard pods, and begins their names. A PodDisruptionBudget forbids their eviction.
const guardName = "mars-last-copy"

// GuardNode runs a pod on a node that makes each drain wait. An empty reason removes it. The pod has the image of
// ownPod, and its owner is the node, so that a drain does not refuse it as unmanaged.
func (c *Client) GuardNode(ctx context.Context, ownPod, node, reason string) error {
	var guard struct{ Status struct{ Phase string } }
	name := guardName + "-" + node
	path := namespaced(c.namespace, "pods", name)
	switch err := c.do(ctx, http.MethodGet, path, nil, &guard); {
	case err == nil && (reason == "" || guard.Status.Phase == "Failed" || guard.Status.Phase == "Succeeded"):
		return c.do(ctx, http.MethodDelete, path, nil, new(any))
	case !errors.Is(err, ErrNotAvailable):
		return err
	case reason == "":
		return nil
	}
	var own struct {
		Spec struct{ Containers [1]struct{ Image string } }
	}
	owner, err := c.Node(ctx, node)
	if err := errors.Join(err, c.do(ctx, http.MethodGet, namespaced(c.namespace, "pods", ownPod), nil, &own)); err != nil {
		return err
	}
	return c.send(ctx, http.MethodPost, "namespaces/"+c.namespace+"/pods", object{
		"metadata": object{
			"name": name, "labels": object{"app.kubernetes.io/name": guardName}, "annotations": object{"csi.mars/last-copy-of": reason},
			"ownerReferences": []object{{"apiVersion": "v1", "kind": "Node", "name": node, "uid": owner.Metadata.UID, "controller": true}},
		},
		"spec": object{
			"nodeName": node, "tolerations": []object{{"operator": "Exists"}}, "priorityClassName": "system-node-critical",
			"automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0, "securityContext": object{"runAsUser": 65534},
			"containers": []object{{
				"name": "guard", "image": own.Spec.Containers[0].Image, "imagePullPolicy": "IfNotPresent", "command": []string{"sleep", "infinity"},
			}},
		},
	})
}
