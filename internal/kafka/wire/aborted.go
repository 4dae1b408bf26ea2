package wire

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// Aborted identifies the batches of aborted transactions in a Fetch response. The zero value is ready to use.
type Aborted struct {
	on     bool
	list   []kmsg.FetchResponseTopicPartitionAbortedTransaction // sorted by first offset
	active []int64                                              // IDs of producers with an aborted transaction at the current offset
}

// Reset prepares for the batches of another partition in a Fetch response. It sorts list, the response's aborted
// transactions, in place. If the argument on is false, batches of aborted transactions are kept.
func (a *Aborted) Reset(list []kmsg.FetchResponseTopicPartitionAbortedTransaction, on bool) {
	a.on = on
	a.list = list
	a.active = a.active[:0]
	slices.SortFunc(list, func(x, y kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(x.FirstOffset, y.FirstOffset)
	})
}

// Keeps returns false for control batches and for batches of aborted transactions. The caller must pass every batch, in
// log order, because abort markers update the state.
func (a *Aborted) Keeps(b batch.Batch) bool {
	for len(a.list) > 0 && a.list[0].FirstOffset <= int64(b.LastOffset()) {
		if !slices.Contains(a.active, a.list[0].ProducerID) {
			a.active = append(a.active, a.list[0].ProducerID)
		}
		a.list = a.list[1:]
	}
	if b.Control() {
		if i := slices.Index(a.active, b.ProducerID()); i >= 0 && b.Abort() {
			a.active = slices.Delete(a.active, i, i+1)
		}
		return false
	}
	return !a.on || !b.Transactional() || !slices.Contains(a.active, b.ProducerID())
}
