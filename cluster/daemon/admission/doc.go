// Package admission decides whom a node trusts. It authenticates peers, follows the cluster secret, and signs links.
package admission
