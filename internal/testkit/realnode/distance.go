package realnode

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/faultnet"
)

// PlaceAt puts a node at one end of a line, before its marsd starts. The line takes over the data port of Addr, which
// must have no port. Gossip is switched off, so that all traffic to the node crosses the line.
func (n *Node) PlaceAt(line *faultnet.WAN, site faultnet.Site) error {
	const publicPort, hiddenPort = 7777, 7787 // data uses the port after each
	at := func(port int) string { return net.JoinHostPort(n.Addr, strconv.Itoa(port)) }
	n.Args = append(slices.Clone(n.Args), "--bind", at(hiddenPort), "--gossip=false")
	_, err := line.Expose(site, at(publicPort+1), at(hiddenPort+1))
	return err
}

// Scatter writes count blocks of incompressible data to a device, and flushes them. It divides the device into count
// equal parts, and chooses one block in each. The seed determines the blocks, their order and their data.
func (n *Node) Scatter(ctx context.Context, device string, count, blockSize int, seed byte) error {
	const depth = 16
	client, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(device), Export: device})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	order, blocksInPart := rand.New(rand.NewPCG(uint64(seed), 0)).Perm(count), client.Size()/int64(count)/int64(blockSize)
	var writers sync.WaitGroup
	for w := range depth {
		writers.Go(func() {
			noise, data := rand.NewChaCha8([32]byte{seed, byte(w), 1}), make([]byte, blockSize)
			for i := w; i < count && ctx.Err() == nil; i += depth {
				_, _ = noise.Read(data) // it never fails
				block := int64(order[i])*blocksInPart + rand.New(noise).Int64N(blocksInPart)
				if err := client.Write(ctx, data, block*int64(blockSize)); err != nil {
					fail(err)
				}
			}
		})
	}
	writers.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	return client.Flush(ctx)
}
