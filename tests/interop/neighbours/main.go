// A heavy client of etcd's Go library beside two light ones: one on its connection, and one on its own.
//
// It reads a job as JSON from standard input, and prints figures and the counts of all outcomes as JSON.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// The fields are those of Load in tests/e2e/neighbours/loads.py.
type job struct {
	Endpoints       []string
	Kind, Method    string
	Request         []byte
	Count, Parallel int
	User, Password  string
}

const patience = 120 * time.Second

var (
	mutex  sync.Mutex
	counts = map[string]float64{}
)

// verbatim sends encoded requests, and drops the responses.
type verbatim struct{}

func (verbatim) Marshal(message any) ([]byte, error) { return message.([]byte), nil }
func (verbatim) Unmarshal([]byte, any) error         { return nil }
func (verbatim) Name() string                        { return "proto" }

var options = []grpc.CallOption{grpc.ForceCodec(verbatim{}), grpc.MaxCallRecvMsgSize(1 << 30)}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func second[T any](_ T, err error) error { return err }

func within(timeout time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return call(ctx)
}

func note(who string, err error) {
	text := "ok"
	if err != nil {
		text = err.Error()
	}
	mutex.Lock()
	defer mutex.Unlock()
	counts[who+": "+text]++
}

func (j job) connect() *etcd.Client {
	return must(etcd.New(etcd.Config{Endpoints: j.Endpoints, Logger: zap.NewNop(), Username: j.User, Password: j.Password}))
}

// light holds a lock, and puts, reads and watches a key, until its result is called.
func light(client *etcd.Client, name string) func() {
	running, stop := context.WithCancel(context.Background())
	session := must(concurrency.NewSession(client, concurrency.WithTTL(10)))
	lock := concurrency.NewMutex(session, "locks/"+name)
	note(name, lock.Lock(running))
	events := client.Watch(context.Background(), name, etcd.WithCreatedNotify())
	<-events
	var work sync.WaitGroup
	work.Go(func() {
		for ; running.Err() == nil; time.Sleep(20 * time.Millisecond) {
			note(name, within(patience, func(ctx context.Context) error {
				if err := errors.Join(second(client.Put(ctx, name, "x")), second(client.Get(ctx, name))); err != nil {
					return err
				}
				select {
				case response := <-events:
					return response.Err()
				case <-ctx.Done():
					return errors.New("no event")
				}
			}))
		}
	})
	return func() {
		stop()
		work.Wait()
		if must(client.Get(context.Background(), lock.Key())).Count == 0 {
			note(name, errors.New("the lock is lost"))
		}
	}
}

func (j job) call(ctx context.Context, client *etcd.Client) error {
	if j.Kind == "unary" || j.Kind == "overload" {
		return client.ActiveConnection().Invoke(ctx, j.Method, j.Request, nil, options...)
	}
	if j.Kind == "kept stream" {
		ctx = context.Background()
	}
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := client.ActiveConnection().NewStream(ctx, both, j.Method, options...)
	if err != nil {
		return err
	}
	return errors.Join(stream.SendMsg(j.Request), stream.RecvMsg(nil))
}

func (j job) repeat(client *etcd.Client, goesOn func(begun int) bool) {
	var begun atomic.Int64
	var callers sync.WaitGroup
	for range j.Parallel {
		callers.Go(func() {
			for goesOn(int(begun.Add(1))) {
				note("heavy", within(patience, func(ctx context.Context) error { return j.call(ctx, client) }))
			}
		})
	}
	callers.Wait()
}

// cancelWatchers cancels many watchers at once. They share their stream with the watcher of a light client.
func (j job) cancelWatchers(client *etcd.Client) {
	ctx, cancel := context.WithCancel(context.Background())
	var last etcd.WatchChan
	for range j.Count {
		last = client.Watch(ctx, "idle")
	}
	cancel()
	for range last {
	}
	time.Sleep(2 * time.Second)
	note("heavy", within(patience, func(ctx context.Context) error {
		_, isOpen := <-client.Watch(ctx, "idle", etcd.WithCreatedNotify())
		if !isOpen {
			return errors.New("the stream is silent")
		}
		return nil
	}))
}

func main() {
	var j job
	must(0, json.NewDecoder(os.Stdin).Decode(&j))
	heavy := j.connect()
	endSame, endOwn := light(heavy, "same connection"), light(j.connect(), "own connection")
	if j.Kind == "overload" {
		j.overload(heavy)
	} else if j.Kind == "cancelled watchers" {
		j.cancelWatchers(heavy)
	} else {
		j.repeat(heavy, func(begun int) bool { return begun <= j.Count })
	}
	endSame()
	endOwn()
	must(0, json.NewEncoder(os.Stdout).Encode(counts))
}
