package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
)

var (
	sessions = flag.Int("sessions", 50, "sessions of the phase mutex")
	locks    = flag.Int("locks", 1, "number of locks that the sessions share")
)

// lockAndUnlock lets each session take and release its lock as often as it can.
func lockAndUnlock() {
	c, background := connect(), context.Background()
	var count atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for number := range *sessions {
		group.Go(func() {
			session := must(concurrency.NewSession(c))
			defer session.Close()
			mutex := concurrency.NewMutex(session, fmt.Sprintf("/locks/%d", number%*locks))
			for time.Since(start) < time.Duration(*seconds)*time.Second {
				must(0, mutex.Lock(background))
				must(0, mutex.Unlock(background))
				count.Add(1)
			}
		})
	}
	group.Wait()
	json.NewEncoder(os.Stdout).Encode(map[string]any{"locks/s": float64(count.Load()) / time.Since(start).Seconds()})
}
