package lifecycle

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionState is what the transaction coordinator of an embedded cluster knows about a running client. kfake cannot
// coordinate these transactions, because it does not see their batches.
type transactionState struct {
	producer  int64
	epoch     int16
	lastEpoch int16 // the epoch with which the producer may retry the request that has bumped the epoch, or -1
	committed bool  // the result of the last transaction
	timeout   time.Duration
	open      *time.Timer // aborts the open transaction; nil if there is none
}

// coordinate serves the requests of the running clients to their transaction coordinator, and returns nil for all others.
func (e *embedded) coordinate(request kmsg.Request) kmsg.Response {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch request := request.(type) {
	case *kmsg.InitProducerIDRequest:
		return e.initProducer(request)
	case *kmsg.AddPartitionsToTxnRequest:
		response, code := kmsg.NewPtrAddPartitionsToTxnResponse(), e.begin(request.TransactionalID, request.ProducerID, request.ProducerEpoch)
		for _, t := range request.Topics {
			topic := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			response.Topics = append(response.Topics, topic)
		}
		return response
	case *kmsg.EndTxnRequest:
		tx, bump := e.transactions[request.TransactionalID], request.Version >= 5
		code := tx.check(request.ProducerID, request.ProducerEpoch)
		switch {
		case code == kerr.InvalidProducerIDMapping.Code:
		case code == 0 && (tx.open != nil || bump && !request.Commit):
			e.finish(tx, request.Commit, bump)
		case tx.open == nil && tx.committed == request.Commit && request.ProducerEpoch == tx.lastEpoch: // a retry
			code = 0
		case code == 0:
			code = kerr.InvalidTxnState.Code
		}
		if code != 0 {
			return &kmsg.EndTxnResponse{ErrorCode: code, ProducerID: -1, ProducerEpoch: -1}
		}
		return &kmsg.EndTxnResponse{ProducerID: tx.producer, ProducerEpoch: tx.epoch}
	}
	return nil
}

// initProducer counts the IDs from 0, so the IDs of two clusters collide.
func (e *embedded) initProducer(request *kmsg.InitProducerIDRequest) kmsg.Response {
	if request.TransactionalID != nil && e.transactions[*request.TransactionalID] != nil {
		tx := e.transactions[*request.TransactionalID]
		if request.ProducerID >= 0 && request.ProducerID != tx.producer {
			return &kmsg.InitProducerIDResponse{ErrorCode: kerr.ProducerFenced.Code, ProducerID: -1, ProducerEpoch: -1}
		}
		e.finish(tx, false, true)
		return &kmsg.InitProducerIDResponse{ProducerID: tx.producer, ProducerEpoch: tx.epoch}
	}
	id := e.nextProducer
	e.nextProducer++
	if request.TransactionalID != nil {
		e.transactions[*request.TransactionalID] = &transactionState{
			producer: id, lastEpoch: -1, timeout: time.Duration(request.TransactionTimeoutMillis) * time.Millisecond,
		}
	}
	return &kmsg.InitProducerIDResponse{ProducerID: id}
}

func (tx *transactionState) check(producer int64, epoch int16) (code int16) {
	switch {
	case tx == nil || tx.producer != producer:
		return kerr.InvalidProducerIDMapping.Code
	case tx.epoch != epoch:
		return kerr.InvalidProducerEpoch.Code
	}
	return 0
}

// begin opens a transaction, unless it is open already.
func (e *embedded) begin(id string, producer int64, epoch int16) (code int16) {
	tx := e.transactions[id]
	if code = tx.check(producer, epoch); code == 0 && tx.open == nil {
		tx.open = time.AfterFunc(tx.timeout, func() {
			e.mu.Lock()
			defer e.mu.Unlock()
			e.finish(tx, false, true)
		})
	}
	return code
}

// verifyBatch checks a transactional batch with the coordinator. From Produce v12, a batch begins a transaction (KIP-890).
func (e *embedded) verifyBatch(request *kmsg.ProduceRequest, b *kmsg.RecordBatch) (code int16) {
	if request.TransactionID == nil || *request.TransactionID != transactionalClient {
		return 0
	}
	if tx := e.transactions[transactionalClient]; request.Version < 12 && tx.check(b.ProducerID, b.ProducerEpoch) == 0 && tx.open == nil {
		return kerr.InvalidTxnState.Code
	}
	return e.begin(transactionalClient, b.ProducerID, b.ProducerEpoch)
}

func (e *embedded) finish(tx *transactionState, commit, bump bool) {
	if tx.open != nil {
		tx.open.Stop()
	}
	tx.open = nil
	tx.committed = commit
	tx.lastEpoch = tx.epoch
	if bump {
		tx.epoch++
	}
	e.appendMarkers(tx.producer, tx.epoch, commit)
}
