// Runs nodes of go.etcd.io/raft for go_node.py, with one line of JSON for each request and each response.
package main

import (
	"encoding/json"
	"io"
	"log"
	"os"
	"reflect"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

type request struct {
	Method     string
	ID, Number uint64
	Data       []byte
	Config     raft.Config
}

type node struct {
	*raft.RawNode
	storage *raft.MemoryStorage
	members *pb.ConfState
	ready   raft.Ready
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func decode[M proto.Message](data []byte, message M) M {
	check(proto.Unmarshal(data, message))
	return message
}

func encode[M proto.Message](messages ...M) [][]byte {
	encoded := [][]byte{}
	for _, message := range messages {
		data, err := proto.Marshal(message)
		check(err)
		encoded = append(encoded, data)
	}
	return encoded
}

// The contents of a disk, and each write, travel as a message whose sender is the vote.
func start(config raft.Config, disk *pb.Message) *node {
	storage := raft.NewMemoryStorage()
	members := pb.EnsureSnapshot(disk.Snapshot).Metadata.ConfState
	storage.ApplySnapshot(disk.Snapshot)
	storage.Append(disk.Entries)
	storage.CreateSnapshot(config.Applied, members, nil)
	storage.SetHardState(&pb.HardState{Term: disk.Term, Vote: disk.From, Commit: disk.Commit})
	config.Storage = storage
	config.Logger = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}
	raw, err := raft.NewRawNode(&config)
	check(err)
	return &node{RawNode: raw, storage: storage, members: members}
}

func (n *node) takeReady() any {
	n.ready = n.Ready()
	state := n.BasicStatus()
	write := &pb.Message{Type: pb.MsgSnap.Enum(), Term: state.Term, From: state.Vote, Commit: state.Commit}
	write.Entries = n.ready.Entries
	if !raft.IsEmptySnap(n.ready.Snapshot) {
		write.Snapshot = n.ready.Snapshot
		n.members = write.Snapshot.Metadata.ConfState
		check(n.storage.ApplySnapshot(write.Snapshot))
	}
	check(n.storage.Append(write.Entries))
	return []any{encode(write)[0], encode(n.ready.Messages...), encode(n.ready.CommittedEntries...), n.ready.ReadStates}
}

func (n *node) call(r request) any {
	switch r.Method {
	case "step":
		n.Step(decode(r.Data, &pb.Message{}))
	case "tick": // with the caller's timeout, so that a seed repeats its run
		timeout := reflect.ValueOf(*n.RawNode).FieldByName("raft").Elem().FieldByName("randomizedElectionTimeout")
		*(*int)(timeout.Addr().UnsafePointer()) = int(r.Number)
		n.Tick()
	case "read":
		n.ReadIndex(r.Data)
	case "transfer":
		n.TransferLeader(r.Number)
	case "snapshot arrived":
		n.ReportSnapshot(r.Number, raft.SnapshotFinish)
	case "snapshot lost":
		n.ReportSnapshot(r.Number, raft.SnapshotFailure)
	case "ready":
		return n.takeReady()
	case "change":
		n.members = n.ApplyConfChange(decode(r.Data, &pb.ConfChange{}))
	case "applied":
		n.storage.CreateSnapshot(r.Number, n.members, nil)
	case "advance":
		n.Advance(n.ready)
	case "compact":
		n.storage.Compact(r.Number)
	}
	return nil
}

func main() {
	nodes := map[uint64]*node{}
	input := json.NewDecoder(os.Stdin)
	for input.More() {
		var r request
		check(input.Decode(&r))
		if r.Method == "start" {
			nodes[r.ID] = start(r.Config, decode(r.Data, &pb.Message{}))
		}
		result := nodes[r.ID].call(r)
		state := nodes[r.ID].BasicStatus()
		check(json.NewEncoder(os.Stdout).Encode([]any{result, state.GetTerm(), state.Lead, nodes[r.ID].HasReady()}))
	}
}
