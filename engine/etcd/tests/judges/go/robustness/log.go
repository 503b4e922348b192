package main

import (
	"encoding/binary"
	"os"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Places in a batch of Kafka's format.
const lengthAt, magicAt, attributesAt, recordsAt, controlBit = 8, 16, 22, 61, 0x20

// value returns that of the only record. Its length, attributes, time, offset and key come first.
func value(record []byte) []byte {
	var length int64
	for range 6 {
		number, size := binary.Varint(record)
		length, record = number, record[size:]
	}
	return record[:length]
}

// committed copies the commands of a member's log into a log of etcd, so that etcd's own code
// turns them into the validator's requests.
func committed(dir string) []model.EtcdRequest {
	var entries []*raftpb.Entry
	for _, segment := range must(filepath.Glob(dir + "/0*.log")) {
		rest := must(os.ReadFile(segment))
		for ; len(rest) > recordsAt && rest[magicAt] == 2; rest = rest[12+binary.BigEndian.Uint32(rest[lengthAt:]):] {
			if rest[attributesAt]&controlBit != 0 {
				continue
			}
			data, request := value(rest[recordsAt:]), new(pb.InternalRaftRequest)
			must(0, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, request))
			if proto.Size(request) > 0 {
				entries = append(entries, &raftpb.Entry{Index: new(uint64(len(entries) + 1)), Data: data})
			}
		}
	}
	log := must(wal.Create(logger, "copy/member/wal", nil))
	must(0, log.Save(&raftpb.HardState{}, entries))
	must(0, log.Close())
	return must(report.PersistedRequests(logger, []string{"copy"}))
}
