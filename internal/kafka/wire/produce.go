package wire

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const minProduce, maxProduce = 3, 12 // version 13 is not needed: its only change is to replace topic names with IDs

// acksAll is the acks value of every Produce request: the broker responds when all in-sync replicas have the batches.
const acksAll = 0xffff // -1 as an int16

// Produce is a Produce request with acks=all. Batches for the same topic must be adjacent.
type Produce struct {
	Timeout time.Duration // how long the broker waits for replication
	Batches []ProduceBatch
}

// ProduceBatch holds the records for one partition, normally one complete record batch.
type ProduceBatch struct {
	Topic     string
	Partition int32
	Records   []byte
}

// Produce pipelines a request and returns when it has been written. It blocks while the connection is throttled or the
// broker is not reading. If it returns an error, the request was not queued and done is not called.
//
// Otherwise the reader goroutine calls done exactly once, in request order. By then the write has returned, so done may
// release the batches. done owns the response. It must not block, and it must not call Close, Call, Fetch or Produce on
// this connection, because those methods wait for the reader goroutine.
func (c *Conn) Produce(req *Produce, done func(*kmsg.ProduceResponse, error)) error {
	version := c.MaxVersion(keyProduce)
	if version < 0 {
		return fmt.Errorf("cannot send Produce request: %w: %w", ErrUnsupported, ErrTargetTooOld)
	}
	if err := req.check(); err != nil {
		return err
	}
	if err := c.lock(nil); err != nil {
		return err
	}
	defer c.unlock()
	c.corr++
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = version
	timeout := time.Duration(clampMillis(req.Timeout))*time.Millisecond + c.cfg.ProduceMargin
	w := &waiter{
		corr:      c.corr,
		key:       keyProduce,
		timeout:   timeout,
		resp:      resp,
		produced:  done,
		delayable: delaysResponse(keyProduce, version),
	}

	var err error
	if w.size, err = c.out.produce(req, version, w.corr); err != nil {
		return err
	}
	return c.writeLocked(w)
}

var errEmpty = errors.New("invalid Produce request: no batches")

func (p *Produce) check() error {
	if len(p.Batches) == 0 {
		return errEmpty
	}
	for i := range p.Batches {
		if n := len(p.Batches[i].Topic); n == 0 || n > math.MaxInt16 {
			return fmt.Errorf("invalid Produce request: the topic name has %d bytes", n)
		}
	}
	return nil
}
