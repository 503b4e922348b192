// This program is one node of a dragonboat cluster, for the comparison of embedded Raft libraries.
//
// Usage: dragonboat-node ID DIR ADDR1,ADDR2,ADDR3
//
// It answers each line of stdin with one line on stdout. The commands are "leads", "count",
// "propose IN_FLIGHT MILLIS BYTES" and "read IN_FLIGHT MILLIS".
package main

import (
	"bufio"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"math/bits"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	sm "github.com/lni/dragonboat/v4/statemachine"
)

const (
	shard   = 1
	timeout = 5 * time.Second
)

// counter is the state machine.
type counter struct{ Count, Bytes uint64 }

func (c *counter) Update(entry sm.Entry) (sm.Result, error) {
	c.Count++
	c.Bytes += uint64(len(entry.Cmd))
	return sm.Result{Value: c.Count}, nil
}

func (c *counter) Lookup(any) (any, error) { return c.Count, nil }

func (c *counter) SaveSnapshot(w io.Writer, _ sm.ISnapshotFileCollection, _ <-chan struct{}) error {
	return binary.Write(w, binary.LittleEndian, c)
}

func (c *counter) RecoverFromSnapshot(r io.Reader, _ []sm.SnapshotFile, _ <-chan struct{}) error {
	return binary.Read(r, binary.LittleEndian, c)
}

func (c *counter) Close() error { return nil }

// histogram counts nanoseconds in 128 buckets for each power of two, so it errs by less than 1%.
type histogram [58 * 128]atomic.Uint64

func (h *histogram) record(latency time.Duration) {
	shift := max(bits.Len64(uint64(latency))-8, 0)
	h[shift*128+int(latency>>shift)].Add(1)
}

func (h *histogram) count() (count uint64) {
	for i := range h {
		count += h[i].Load()
	}
	return count
}

// micros returns the middle of the bucket that holds a percentile.
func (h *histogram) micros(percentile uint64) float64 {
	rank, seen := (h.count()*percentile+99)/100, uint64(0)
	for i := range h {
		if seen += h[i].Load(); seen >= rank {
			shift := max(i/128-1, 0)
			return (float64(i-shift*128) + 0.5) * float64(uint64(1)<<shift) / 1000
		}
	}
	return 0
}

// measure repeats an operation in inFlight goroutines and returns the figures as JSON.
func measure(inFlight, millis uint64, operation func() bool) string {
	var latencies histogram
	var failures atomic.Uint64
	var clients sync.WaitGroup
	start, length := time.Now(), time.Duration(millis)*time.Millisecond
	for range inFlight {
		clients.Add(1)
		go func() {
			defer clients.Done()
			for sent := time.Since(start); sent < length; {
				ok := operation()
				if !ok {
					// A full queue refuses at once. The pause lets it drain.
					failures.Add(1)
					time.Sleep(time.Millisecond)
				}
				now := time.Since(start)
				if ok {
					latencies.record(now - sent)
				}
				sent = now
			}
		}()
	}
	clients.Wait()
	seconds := time.Since(start).Seconds()
	return fmt.Sprintf(`{"count":%d,"errors":%d,"seconds":%.6f,"p50_us":%.1f,"p99_us":%.1f}`,
		latencies.count(), failures.Load(), seconds, latencies.micros(50), latencies.micros(99))
}

// propose avoids SyncPropose, which needs a context with a timer for each call.
func propose(host *dragonboat.NodeHost, size uint64) func() bool {
	session, command := host.GetNoOPSession(shard), make([]byte, size)
	must(rand.Read(command))
	return func() bool {
		request, err := host.Propose(session, command, timeout)
		if err != nil {
			return false
		}
		defer request.Release()
		result := <-request.AppliedC()
		return result.Completed()
	}
}

func read(host *dragonboat.NodeHost) bool {
	request, err := host.ReadIndex(shard, timeout)
	if err != nil {
		return false
	}
	defer request.Release()
	if result := <-request.AppliedC(); !result.Completed() {
		return false
	}
	_, err = host.ReadLocalNode(request, nil)
	return err == nil
}

func start(id uint64, dir string, addresses []string) (*dragonboat.NodeHost, error) {
	for _, name := range strings.Fields(
		"config dragonboat logdb pebblekv raft raftpb registry rsm server settings tan transport") {
		logger.GetLogger(name).SetLevel(logger.WARNING)
	}
	members := map[uint64]string{}
	for i, address := range addresses {
		members[uint64(i+1)] = address
	}
	expert := config.GetDefaultExpertConfig()
	// Tan measured a higher rate than Pebble, with about the same latency.
	expert.LogDBFactory = tan.Factory
	// One Raft group uses one worker of each kind.
	expert.LogDB.Shards = 1
	expert.Engine = config.EngineConfig{
		ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 1, CloseShards: 1,
	}
	host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		DeploymentID:   1,
		NodeHostDir:    dir,
		RaftAddress:    members[id],
		RTTMillisecond: 100, // This drives timers only. No request waits for a tick.
		Expert:         expert,
	})
	if err != nil {
		return nil, err
	}
	create := func(_, _ uint64) sm.IStateMachine { return &counter{} }
	return host, host.StartReplica(members, false, create, config.Config{
		ShardID:         shard,
		ReplicaID:       id,
		CheckQuorum:     true,
		HeartbeatRTT:    1,
		ElectionRTT:     10,
		SnapshotEntries: 100_000,
		// A follower that is a little behind needs no snapshot.
		CompactionOverhead: 20_000,
	})
}

func answer(host *dragonboat.NodeHost, id uint64, line string) (any, error) {
	switch words := strings.Fields(line); {
	case len(words) == 1 && words[0] == "leads":
		leader, _, known, err := host.GetLeaderID(shard)
		return err == nil && known && leader == id, nil
	case len(words) == 1 && words[0] == "count":
		count, err := host.StaleRead(shard, nil)
		if err == dragonboat.ErrShardNotInitialized {
			return 0, nil
		}
		return count, err
	case len(words) == 4 && words[0] == "propose":
		return measure(number(words[1]), number(words[2]), propose(host, number(words[3]))), nil
	case len(words) == 3 && words[0] == "read":
		return measure(number(words[1]), number(words[2]), func() bool { return read(host) }), nil
	}
	return nil, fmt.Errorf("unknown command %q", line)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func number(word string) uint64 { return must(strconv.ParseUint(word, 10, 64)) }

func main() {
	// The library redirects the standard logger when it loads.
	log.SetOutput(os.Stderr)
	if len(os.Args) != 4 {
		log.Fatal("usage: dragonboat-node ID DIR ADDR1,ADDR2,ADDR3")
	}
	id := number(os.Args[1])
	host := must(start(id, os.Args[2], strings.Split(os.Args[3], ",")))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(must(answer(host, id, lines.Text())))
	}
}
