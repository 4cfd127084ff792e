package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var clients = flag.Int("clients", 5000, "size of the fleet")

const services, reportsPerNode = 300, 4

type node struct {
	key      string
	lease    clientv3.LeaseID
	revision int64 // the last one that it saw before the restart
}

// each calls do for all numbers below count, at most width at a time.
func each(count, width int, do func(int)) {
	var next atomic.Int64
	var group sync.WaitGroup
	for range width {
		group.Go(func() {
			for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	group.Wait()
}

// restartFleet lets all nodes come back at once, each with a connection and a revision of its own.
func restartFleet() {
	c, background, text := connect(), context.Background(), string(noise[:200])
	each(services, 100, func(i int) { must(c.Put(background, fmt.Sprintf("/services/%03d", i), text)) })
	nodes := make([]node, *clients)
	each(len(nodes), 100, func(i int) {
		n := &nodes[i]
		n.key, n.lease = fmt.Sprintf("/nodes/%05d/", i), must(c.Grant(background, 3600)).ID
		for range reportsPerNode {
			n.revision = must(c.Put(background, n.key+"status", text, clientv3.WithLease(n.lease))).Header.Revision
		}
	})
	each(len(nodes), 100, func(i int) { must(c.Put(background, nodes[i].key+"orders", text)) })

	var failed atomic.Int64
	ctx, cancel := context.WithTimeout(background, 2*time.Minute)
	defer cancel()
	began := time.Now()
	each(len(nodes), len(nodes), func(i int) {
		if err := nodes[i].comeBack(ctx, connect()); err != nil && failed.Add(1) == 1 {
			log.Print(err)
		}
	})
	json.NewEncoder(os.Stdout).Encode(map[string]any{"seconds": time.Since(began).Seconds(), "failed": failed.Load()})
}

// comeBack lists the services, resumes the node's watch up to the event that it has missed, and renews its lease.
func (n node) comeBack(ctx context.Context, c *clientv3.Client) error {
	listed, err := c.Get(ctx, "/services/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	missed := <-c.Watch(ctx, n.key, clientv3.WithPrefix(), clientv3.WithRev(n.revision+1))
	if len(listed.Kvs) != services || len(missed.Events) != 1 {
		return fmt.Errorf("%d services and %d events: %v", len(listed.Kvs), len(missed.Events), missed.Err())
	}
	_, err = c.KeepAliveOnce(ctx, n.lease)
	return err
}
