package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

// offer begins writes at a rate, whatever their outcome. Each attempt has one second.
func (j job) offer(client *etcd.Client, rate, seconds float64, attempts int, writers *sync.WaitGroup, answered, failed *atomic.Int64) {
	for began, begun := time.Now(), 0.0; begun < rate*seconds; time.Sleep(5 * time.Millisecond) {
		for ; begun < rate*min(time.Since(began).Seconds(), seconds); begun++ {
			writers.Go(func() {
				for range attempts {
					if within(time.Second, func(ctx context.Context) error { return j.call(ctx, client) }) == nil {
						answered.Add(1)
						return
					}
					failed.Add(1)
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
	}
}

// overload measures the capacity, offers three times as much, at last with retries, and then 45 % of it.
func (j job) overload(client *etcd.Client) {
	began := time.Now()
	j.repeat(client, func(int) bool { return time.Since(began) < 5*time.Second })
	mutex.Lock()
	capacity := counts["heavy: ok"] / time.Since(began).Seconds()
	mutex.Unlock()
	var writers sync.WaitGroup
	var answered, failed, failedLater, failedLast atomic.Int64
	began = time.Now()
	j.offer(client, 3*capacity, 18, 1, &writers, &answered, &failed)
	j.offer(client, 3*capacity, 2, 3, &writers, &answered, &failed)
	share := float64(answered.Load()) / time.Since(began).Seconds() / capacity
	j.offer(client, 0.45*capacity, 2, 3, &writers, &answered, &failed)
	j.offer(client, 0.45*capacity, 3, 3, &writers, &answered, &failedLater)
	j.offer(client, 0.45*capacity, 2, 3, &writers, &answered, &failedLast)
	writers.Wait()
	mutex.Lock()
	defer mutex.Unlock()
	counts["capacity"], counts["share"], counts["failed later"] = capacity, share, float64(failedLater.Load()+failedLast.Load())
	counts["failed last"] = float64(failedLast.Load())
}
