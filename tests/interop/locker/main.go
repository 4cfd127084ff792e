// Command locker takes a lock of clientv3's recipes again and again, beside clients in other languages.
//
//	locker ENDPOINTS LOCK INSIDE
//
// The holder of LOCK creates the key INSIDE, which ends with the holder's lease: if it exists already, two clients hold
// the lock at once. The program prints a line for each time it held the lock, until its standard input ends.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const ttlSeconds = 5

func main() {
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(os.Args[1], ","),
		DialTimeout:          5 * time.Second,
		DialKeepAliveTime:    6 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
	})
	if err != nil {
		panic(err)
	}
	over := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(over)
	}()
	for {
		select {
		case <-over:
			return
		default:
			hold(client, os.Args[2], os.Args[3])
		}
	}
}

// hold takes the lock once. A failed call ends the session, and the lock with it.
func hold(client *clientv3.Client, lock, inside string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds), concurrency.WithContext(ctx))
	if err != nil {
		return
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, lock)
	if mutex.Lock(ctx) != nil {
		return
	}
	entered, err := client.Txn(ctx).
		If(mutex.IsOwner(), clientv3.Compare(clientv3.CreateRevision(inside), "=", 0)).
		Then(clientv3.OpPut(inside, "go", clientv3.WithLease(session.Lease()))).
		Else(clientv3.OpGet(inside), clientv3.OpGet(mutex.Key())).
		Commit()
	if err != nil {
		return
	}
	if !entered.Succeeded {
		others := entered.Responses[0].GetResponseRange().Kvs
		if len(others) > 0 && len(entered.Responses[1].GetResponseRange().Kvs) > 0 {
			fmt.Printf("not alone: %s\n", others[0].Value)
		}
		return
	}
	fmt.Println("held")
	if _, err := client.Delete(ctx, inside); err == nil {
		mutex.Unlock(ctx)
	}
}
