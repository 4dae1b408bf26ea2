package main

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// requestBytes is the maximum size of a produce request, slightly below the broker's default message size limit.
const requestBytes = 1_000_000

// lane holds the queue and send state of one partition.
type lane struct {
	span

	partition int32
	sendQueue *sendQueue
	bytes     atomic.Int64 // bytes buffered
	queue     [][]byte     // guarded by sendQueue.mu
	sequence  int32        // guarded by sendQueue.mu
}

// split splits a fetched record set into complete batches and advances the position past them.
func (l *lane) split(set []byte) [][]byte {
	var batches [][]byte
	for len(set) >= batchHeader {
		n := atLeaderEpoch + int(binary.BigEndian.Uint32(set[atLength:]))
		if n > len(set) { // truncated by the fetch size limit
			break
		}
		l.next = int64(binary.BigEndian.Uint64(set)) + int64(binary.BigEndian.Uint32(set[atLastDelta:])) + 1
		batches = append(batches, set[:n:n])
		set = set[n:]
	}
	return batches
}

// sendQueue holds the batches waiting to be sent to one target broker.
type sendQueue struct {
	mu     sync.Mutex
	cond   *sync.Cond
	lanes  []*lane // guarded by mu
	first  int     // guarded by mu; index of the partition that comes first in the next request
	ready  int     // guarded by mu; number of queued batches over all partitions
	closed bool    // guarded by mu
}

// queuedBatch is a batch that is ready to be sent.
type queuedBatch struct {
	partition int32
	sequence  int32
	batch     []byte
}

func newSendQueue() *sendQueue {
	o := &sendQueue{}
	o.cond = sync.NewCond(&o.mu)
	return o
}

func (o *sendQueue) lane(partition int32, s span) *lane {
	l := &lane{span: s, partition: partition, sendQueue: o}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lanes = append(o.lanes, l)
	return l
}

func (o *sendQueue) put(l *lane, batches [][]byte) {
	n := 0
	for _, b := range batches {
		n += len(b)
	}
	l.bytes.Add(int64(n))
	o.mu.Lock()
	defer o.mu.Unlock()
	l.queue = append(l.queue, batches...)
	o.ready += len(batches)
	o.cond.Signal()
}

// close signals that no more batches will be added.
func (o *sendQueue) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.cond.Signal()
}

// take waits for batches and returns those for the next request, at most one per partition. It returns nil when the
// queue is closed and empty.
func (o *sendQueue) take() []queuedBatch {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.ready == 0 && !o.closed {
		o.cond.Wait()
	}
	var batches []queuedBatch
	size := 0
	for i := range o.lanes {
		l := o.lanes[(o.first+i)%len(o.lanes)]
		if len(l.queue) == 0 {
			continue
		}
		b := l.queue[0]
		if size > 0 && size+len(b) > requestBytes {
			o.first += i
			break
		}
		l.queue = l.queue[1:]
		o.ready--
		l.bytes.Add(-int64(len(b)))
		batches = append(batches, queuedBatch{l.partition, l.sequence, b})
		l.sequence += count(b)
		size += len(b)
	}
	return batches
}
