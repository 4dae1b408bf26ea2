package handoff

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// Transactions holds the latest transaction of each transactional ID on a connection to a transaction coordinator.
//
// With transaction version 2 (KIP-890), each transaction has its own producer epoch, so the list of the leader
// identifies the open transactions. Older producers keep their epoch, but they start each transaction with a request to
// the coordinator. That request must be held, or a busy producer would never be without a transaction.
type Transactions map[string]transaction

type transaction struct {
	producer clientswitch.Producer
	open     bool
}

// TransactionOf returns the transaction that a request other than Produce starts or continues, or nil.
func TransactionOf(req kmsg.Request) *clientswitch.Transaction {
	var txn clientswitch.Transaction
	switch req := req.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		txn.TransactionalID = req.TransactionalID
		txn.ID = req.ProducerID
		txn.Epoch = req.ProducerEpoch
	case *kmsg.AddOffsetsToTxnRequest:
		txn.TransactionalID = req.TransactionalID
		txn.ID = req.ProducerID
		txn.Epoch = req.ProducerEpoch
	case *kmsg.TxnOffsetCommitRequest:
		txn.TransactionalID = req.TransactionalID
		txn.ID = req.ProducerID
		txn.Epoch = req.ProducerEpoch
	default:
		return nil
	}
	return &txn
}

// MayContinue reports whether a request of a transaction may be forwarded in the phase HoldTransactions.
func (all Transactions) MayContinue(t *clientswitch.Transaction, finishing []clientswitch.Producer) bool {
	if latest, known := all[t.TransactionalID]; known && latest.producer == t.Producer {
		return latest.open
	}
	return slices.Contains(finishing, t.Producer)
}

// Observe processes the response to a request of any API.
//
//nolint:errcheck,forcetypeassert // the type of a request determines the type of its response
func (all Transactions) Observe(req kmsg.Request, resp kmsg.Response) {
	opened := false
	switch resp := resp.(type) {
	case *kmsg.AddPartitionsToTxnResponse: // the coordinator adds all partitions or none
		opened = len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
	case *kmsg.AddOffsetsToTxnResponse:
		opened = resp.ErrorCode == 0
	case *kmsg.EndTxnResponse:
		// After an error, only the leader's list shows whether the transaction is open.
		req := req.(*kmsg.EndTxnRequest)
		if resp.ErrorCode == 0 {
			all[req.TransactionalID] = transaction{producer: clientswitch.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}}
		} else if resp.ErrorCode != kerr.ConcurrentTransactions.Code {
			delete(all, req.TransactionalID)
		}
	case *kmsg.InitProducerIDResponse:
		if id := req.(*kmsg.InitProducerIDRequest).TransactionalID; id != nil {
			delete(all, *id)
		}
	}
	if opened {
		t := TransactionOf(req)
		all[t.TransactionalID] = transaction{producer: t.Producer, open: true}
	}
}

// Open lists the open transactions, in no particular order.
func (all Transactions) Open() (open []clientswitch.Transaction) {
	for id, t := range all {
		if t.open {
			open = append(open, clientswitch.Transaction{Producer: t.producer, TransactionalID: id})
		}
	}
	return open
}
