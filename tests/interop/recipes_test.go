// Package interop tests the server in INTEROP_SERVER with libraries that users of etcd depend on.
//
// This file tests the recipes of etcd's client for locks, elections, transactions and queues. Kubernetes' own tests of
// its storage run unchanged (see Makefile).
package interop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"actcd/interop/local"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
)

var endpoints []string

func TestMain(m *testing.M) {
	os.Exit(func() int {
		directory, err := os.MkdirTemp("", "interop")
		if err != nil {
			panic(err)
		}
		defer os.RemoveAll(directory)
		server, err := local.Start(local.Config(directory))
		if err != nil {
			panic(err)
		}
		defer server.Close()
		endpoints = server.Server.ClientURLs()
		return m.Run()
	}())
}

// newClient returns a client with its own connection.
func newClient(t *testing.T) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func newSession(t *testing.T, options ...concurrency.SessionOption) *concurrency.Session {
	t.Helper()
	session, err := concurrency.NewSession(newClient(t), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { session.Close() })
	return session
}

// together calls f concurrently with each number below count, and fails with the first error.
func together(t *testing.T, count int, f func(i int) error) {
	t.Helper()
	failures := make(chan error, count)
	var group sync.WaitGroup
	for i := range count {
		group.Go(func() { failures <- f(i) })
	}
	group.Wait()
	close(failures)
	for err := range failures {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestMutex increases one number from many clients, without atomic operations: only the lock prevents lost updates.
func TestMutex(t *testing.T) {
	const clients, rounds = 8, 10
	sessions := make([]*concurrency.Session, clients)
	for i := range sessions {
		sessions[i] = newSession(t)
	}
	var holders atomic.Int32
	number := 0
	together(t, clients, func(i int) error {
		mutex := concurrency.NewMutex(sessions[i], "mutex")
		for range rounds {
			if err := mutex.Lock(t.Context()); err != nil {
				return err
			}
			if holders.Add(1) != 1 {
				return errors.New("two hold the lock")
			}
			number++
			holders.Add(-1)
			if err := mutex.Unlock(t.Context()); err != nil {
				return err
			}
		}
		return nil
	})
	if number != clients*rounds {
		t.Fatalf("%d, not %d", number, clients*rounds)
	}
}

// TestMutexOfTheDead passes a lock on when the lease of its lost holder expires. Before that, TryLock fails.
func TestMutexOfTheDead(t *testing.T) {
	dead, next := newSession(t, concurrency.WithTTL(1)), newSession(t)
	held := concurrency.NewMutex(dead, "inherited")
	if err := held.Lock(t.Context()); err != nil {
		t.Fatal(err)
	}
	mutex := concurrency.NewMutex(next, "inherited")
	if err := mutex.TryLock(t.Context()); !errors.Is(err, concurrency.ErrLocked) {
		t.Fatalf("%v, not ErrLocked", err)
	}
	dead.Orphan() // its lease is no longer renewed
	if err := mutex.Lock(t.Context()); err != nil {
		t.Fatal(err)
	}
	answer, err := next.Client().Txn(t.Context()).If(held.IsOwner()).Then(clientv3.OpPut("stale", "write")).Commit()
	if err != nil {
		t.Fatal(err)
	}
	if answer.Succeeded {
		t.Fatal("who lost the lock may still write")
	}
}

// TestReadWriteMutex admits either several readers or one writer.
func TestReadWriteMutex(t *testing.T) {
	const clients, rounds = 6, 5
	sessions := make([]*concurrency.Session, clients)
	for i := range sessions {
		sessions[i] = newSession(t)
	}
	var readers, writers atomic.Int32
	together(t, clients, func(i int) error {
		for range rounds {
			mutex := recipe.NewRWMutex(sessions[i], "read-write")
			if i%3 == 0 {
				if err := mutex.Lock(); err != nil {
					return err
				}
				if writers.Add(1) != 1 || readers.Load() != 0 {
					return errors.New("a writer is not alone")
				}
				writers.Add(-1)
				if err := mutex.Unlock(); err != nil {
					return err
				}
				continue
			}
			if err := mutex.RLock(); err != nil {
				return err
			}
			readers.Add(1)
			if writers.Load() != 0 {
				return errors.New("a reader beside a writer")
			}
			readers.Add(-1)
			if err := mutex.RUnlock(); err != nil {
				return err
			}
		}
		return nil
	})
}

// TestElection lets each candidate lead once. An observer sees all leaders in order.
func TestElection(t *testing.T) {
	const candidates = 5
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	sessions := make([]*concurrency.Session, candidates)
	for i := range sessions {
		sessions[i] = newSession(t)
	}
	observed := concurrency.NewElection(newSession(t), "election").Observe(ctx)
	var leaders []string
	turns := make(chan string, candidates)
	together(t, candidates+1, func(i int) error {
		if i == candidates {
			for range candidates {
				answer, open := <-observed
				if !open {
					return errors.New("the observer's channel is closed")
				}
				leaders = append(leaders, string(answer.Kvs[0].Value))
				turns <- leaders[len(leaders)-1]
			}
			return nil
		}
		name := strconv.Itoa(i)
		election := concurrency.NewElection(sessions[i], "election")
		if err := election.Campaign(ctx, name); err != nil {
			return err
		}
		if leader := <-turns; leader != name {
			return fmt.Errorf("%s leads, but the observer reports %s", name, leader)
		}
		return election.Resign(ctx)
	})
	slices.Sort(leaders)
	if want := []string{"0", "1", "2", "3", "4"}; !slices.Equal(leaders, want) {
		t.Fatalf("%v led, not %v", leaders, want)
	}
	if _, err := concurrency.NewElection(newSession(t), "election").Leader(ctx); !errors.Is(err, concurrency.ErrElectionNoLeader) {
		t.Fatalf("%v, not ErrElectionNoLeader", err)
	}
}

// TestSTM transfers money between accounts from many clients at once. The total must not change.
func TestSTM(t *testing.T) {
	const accounts, clients, transfers, balance = 5, 6, 20, 100
	levels := map[string]concurrency.Isolation{
		"serializable snapshot": concurrency.SerializableSnapshot,
		"serializable":          concurrency.Serializable,
		"repeatable reads":      concurrency.RepeatableReads,
	}
	for name, level := range levels {
		t.Run(name, func(t *testing.T) {
			client := newClient(t)
			account := func(i int) string { return fmt.Sprintf("account/%s/%d", name, i%accounts) }
			for i := range accounts {
				if _, err := client.Put(t.Context(), account(i), strconv.Itoa(balance)); err != nil {
					t.Fatal(err)
				}
			}
			together(t, clients, func(i int) error {
				for n := range transfers {
					from, to := account(i+n), account(i+2*n+1)
					if from == to {
						continue
					}
					_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
						have, err := strconv.Atoi(stm.Get(from))
						if err != nil {
							return err
						}
						other, err := strconv.Atoi(stm.Get(to))
						if err != nil {
							return err
						}
						stm.Put(from, strconv.Itoa(have-n))
						stm.Put(to, strconv.Itoa(other+n))
						return nil
					}, concurrency.WithIsolation(level), concurrency.WithAbortContext(t.Context()))
					if err != nil {
						return err
					}
				}
				return nil
			})
			answer, err := client.Get(t.Context(), "account/"+name+"/", clientv3.WithPrefix())
			if err != nil {
				t.Fatal(err)
			}
			total := 0
			for _, kv := range answer.Kvs {
				value, err := strconv.Atoi(string(kv.Value))
				if err != nil {
					t.Fatal(err)
				}
				total += value
			}
			if total != accounts*balance {
				t.Fatalf("%d in all accounts, not %d", total, accounts*balance)
			}
		})
	}
}

// TestQueue delivers every item to exactly one consumer.
func TestQueue(t *testing.T) {
	const producers, items = 4, 25
	clients := make([]*clientv3.Client, 2*producers)
	for i := range clients {
		clients[i] = newClient(t)
	}
	taken := make(chan string, producers*items)
	together(t, len(clients), func(i int) error {
		queue := recipe.NewQueue(clients[i], "queue")
		for n := range items {
			if i < producers {
				if err := queue.Enqueue(fmt.Sprintf("%d/%02d", i, n)); err != nil {
					return err
				}
				continue
			}
			item, err := queue.Dequeue()
			if err != nil {
				return err
			}
			taken <- item
		}
		return nil
	})
	close(taken)
	seen := map[string]bool{}
	for item := range taken {
		if seen[item] {
			t.Fatalf("%s was taken twice", item)
		}
		seen[item] = true
	}
	if len(seen) != producers*items {
		t.Fatalf("%d items came, not %d", len(seen), producers*items)
	}
}

// TestQueueOrder delivers items in the order of their arrival, and those of a priority queue by priority first.
func TestQueueOrder(t *testing.T) {
	client := newClient(t)
	plain, sorted := recipe.NewQueue(client, "order/plain"), recipe.NewPriorityQueue(client, "order/sorted")
	for n := range uint16(10) {
		if err := plain.Enqueue(strconv.Itoa(int(n))); err != nil {
			t.Fatal(err)
		}
		if err := sorted.Enqueue(strconv.Itoa(int(n)), 10-n/2); err != nil {
			t.Fatal(err)
		}
	}
	for n, want := range []string{"8", "9", "6", "7", "4", "5", "2", "3", "0", "1"} {
		if got, err := plain.Dequeue(); err != nil || got != strconv.Itoa(n) {
			t.Fatalf("%q, %v, not %d", got, err, n)
		}
		if got, err := sorted.Dequeue(); err != nil || got != want {
			t.Fatalf("%q, %v, not %q", got, err, want)
		}
	}
}

// TestBarriers blocks clients at a barrier until it is released, and at a double barrier until all have arrived.
func TestBarriers(t *testing.T) {
	const clients = 5
	sessions := make([]*concurrency.Session, clients)
	for i := range sessions {
		sessions[i] = newSession(t)
	}
	gate := recipe.NewBarrier(sessions[0].Client(), "barrier")
	if err := gate.Hold(); err != nil {
		t.Fatal(err)
	}
	var released atomic.Bool
	var entered, left atomic.Int32
	together(t, clients, func(i int) error {
		if i == 0 {
			released.Store(true)
			if err := gate.Release(); err != nil {
				return err
			}
		} else if err := recipe.NewBarrier(sessions[i].Client(), "barrier").Wait(); err != nil {
			return err
		}
		if !released.Load() {
			return errors.New("passed a barrier that was held")
		}
		both := recipe.NewDoubleBarrier(sessions[i], "double", clients)
		entered.Add(1)
		if err := both.Enter(); err != nil {
			return err
		}
		if count := entered.Load(); count != clients {
			return fmt.Errorf("entered with %d", count)
		}
		left.Add(1)
		if err := both.Leave(); err != nil {
			return err
		}
		if count := left.Load(); count != clients {
			return fmt.Errorf("left with %d", count)
		}
		return nil
	})
}
