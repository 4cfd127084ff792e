// Load is the benchmark's client in Go (tools/bench/go_client.py). It prints its figures as one JSON object.
//
// Its phases "fill" and "run" are a Kubernetes cluster that has been running for a while: objects of some KiB are
// replaced by compare-and-swap, watched with previous values, listed in pages, and their history is compacted. The phase
// "mutex" is in mutex.go, and "fleet" in fleet.go.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var (
	endpoints = flag.String("endpoints", "127.0.0.1:2379", "members, with commas")
	certs     = flag.String("certs", "", "folder with ca.pem, node.pem and node.key; empty for no TLS")
	phase     = flag.String("phase", "run", "fill, run, mutex or fleet")
	objects   = flag.Int("objects", 100_000, "number of keys")
	size      = flag.Int("size", 3000, "mean size of a value in bytes")
	writers   = flag.Int("writers", 100, "updates in flight")
	rate      = flag.Int("rate", 0, "updates per second; 0 for as many as possible")
	seconds   = flag.Int("seconds", 40, "duration")
	compactS  = flag.Int("compact", 8, "seconds between compactions; 0 for none")
	listS     = flag.Int("list", 10, "seconds between paged lists of all pods; 0 for none")
	watchers  = flag.Int("watchers", 2, "API servers, each of which watches all keys")
)

var kinds = []string{"pods", "pods", "pods", "pods", "pods", "pods", "events", "events", "leases", "configmaps"}
var noise = func() []byte {
	b := make([]byte, 1<<20)
	for i := range b {
		b[i] = byte('a' + rand.IntN(16))
	}
	return b
}()

func key(i int) string {
	h := uint64(i) * 0x9e3779b97f4a7c15
	return fmt.Sprintf("/registry/%s/team-%03d/app-%016x", kinds[i%len(kinds)], h%200, h)
}

// A value begins with the time of its creation, from which a watcher computes its delay.
func value() string {
	n, at := *size/2+rand.IntN(*size), rand.IntN(len(noise)/2)
	return string(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano()))) + string(noise[at:at+n])
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func connect() *clientv3.Client {
	config := clientv3.Config{Endpoints: strings.Split(*endpoints, ","), DialTimeout: 10 * time.Second, Logger: zap.NewNop()}
	if *certs != "" {
		info := transport.TLSInfo{CertFile: *certs + "/node.pem", KeyFile: *certs + "/node.key", TrustedCAFile: *certs + "/ca.pem"}
		config.TLS = must(info.ClientConfig())
	}
	return must(clientv3.New(config))
}

type samples struct {
	sync.Mutex
	all []time.Duration
}

func (s *samples) add(d time.Duration) { s.Lock(); s.all = append(s.all, d); s.Unlock() }

func (s *samples) ms(quantile float64) float64 {
	s.Lock()
	defer s.Unlock()
	if len(s.all) == 0 {
		return 0
	}
	slices.Sort(s.all)
	return float64(s.all[int(quantile*float64(len(s.all)-1))].Microseconds()/10) / 100
}

func fill(c *clientv3.Client) {
	var next atomic.Int64
	var group sync.WaitGroup
	for range 8 {
		group.Go(func() {
			for from := int(next.Add(50)) - 50; from < *objects; from = int(next.Add(50)) - 50 {
				var puts []clientv3.Op
				for i := from; i < min(from+50, *objects); i++ {
					puts = append(puts, clientv3.OpPut(key(i), value()))
				}
				must(c.Txn(context.Background()).Then(puts...).Commit())
			}
		})
	}
	group.Wait()
}

// list reads a prefix in pages of 500 at one revision, and returns that revision.
func list(ctx context.Context, c *clientv3.Client, prefix string, each func(key string, modified int64), more ...clientv3.OpOption) (int64, error) {
	from, revision := prefix, int64(0)
	for {
		options := append([]clientv3.OpOption{clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithRev(revision), clientv3.WithLimit(500)}, more...)
		page, err := c.Get(ctx, from, options...)
		if err != nil {
			return 0, err
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
		for _, kv := range page.Kvs {
			each(string(kv.Key), kv.ModRevision)
			from = string(kv.Key) + "\x00"
		}
		if !page.More {
			return revision, nil
		}
	}
}

func every(ctx context.Context, seconds int, do func()) {
	for seconds > 0 {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(seconds) * time.Second):
			do()
		}
	}
}

func main() {
	flag.Parse()
	if *phase == "mutex" {
		lockAndUnlock()
		return
	}
	if *phase == "fleet" {
		restartFleet()
		return
	}
	c, background := connect(), context.Background()
	if *phase == "fill" {
		fill(c)
		return
	}
	all := must(c.Get(background, "/registry/", clientv3.WithPrefix(), clientv3.WithKeysOnly()))
	known := map[string]int64{}
	for _, kv := range all.Kvs {
		known[string(kv.Key)] = kv.ModRevision
	}
	var updates, delays, lists samples
	var failed, listsFailed, events, newest atomic.Int64
	for range *watchers {
		go func() {
			for response := range connect().Watch(background, "/registry/", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(all.Header.Revision+1)) {
				for _, event := range response.Events {
					events.Add(1)
					delays.add(time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(event.Kv.Value)))))
				}
			}
		}()
	}
	ctx, cancel := context.WithTimeout(background, time.Duration(*seconds)*time.Second)
	defer cancel()
	previous := all.Header.Revision
	go every(ctx, *compactS, func() { now := newest.Load(); c.Compact(ctx, previous); previous = now })
	go every(ctx, *listS, func() {
		began := time.Now()
		if _, err := list(ctx, c, "/registry/pods/", func(string, int64) {}); err == nil {
			lists.add(time.Since(began))
		} else if ctx.Err() == nil {
			listsFailed.Add(1)
		}
	})
	var group sync.WaitGroup
	start := time.Now()
	for w := range *writers {
		group.Go(func() {
			mine := map[string]int64{}
			for n := 0; ctx.Err() == nil; n++ {
				if *rate > 0 {
					time.Sleep(time.Until(start.Add(time.Duration(n**writers+w) * time.Second / time.Duration(*rate))))
				}
				k := key(rand.IntN(*objects / *writers)**writers + w)
				modified, seen := mine[k]
				if !seen {
					modified = known[k]
				}
				began := time.Now()
				done, err := c.Txn(background).If(clientv3.Compare(clientv3.ModRevision(k), "=", modified)).Then(clientv3.OpPut(k, value())).Else(clientv3.OpGet(k)).Commit()
				if err != nil || !done.Succeeded {
					failed.Add(1)
					continue
				}
				updates.add(time.Since(began))
				mine[k] = done.Header.Revision
				newest.Store(done.Header.Revision)
			}
		})
	}
	group.Wait()
	took, expected := time.Since(start), int64(len(updates.all)**watchers)
	for wait := 0; wait < 100 && events.Load() < expected; wait++ {
		time.Sleep(100 * time.Millisecond)
	}
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"updates": len(updates.all), "updates/s": int(float64(len(updates.all)) / took.Seconds()), "failed": failed.Load(),
		"update ms 50/99/100": []float64{updates.ms(.5), updates.ms(.99), updates.ms(1)},
		"event ms 50/99/100":  []float64{delays.ms(.5), delays.ms(.99), delays.ms(1)}, "events missing": expected - events.Load(),
		"list ms": lists.ms(.5), "lists": len(lists.all), "lists failed": listsFailed.Load(),
	})
}
