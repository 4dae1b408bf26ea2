package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// explainingConn is a connection for sarama whose errors name the broker address and the likely cause of a disconnect.
type explainingConn struct {
	net.Conn
	cfg     Config
	address string

	mu      sync.Mutex // guards the fields below
	stage   Stage
	lastKey kmsg.Key // API key of the last request
	// err is the error of the first disconnect. It is kept because sarama continues to use the connection, and later
	// errors would hide the cause.
	err error
}

// Write implements net.Conn. sarama writes each request with one call.
func (c *explainingConn) Write(request []byte) (int, error) {
	c.mu.Lock()
	if len(request) >= 6 {
		c.lastKey = kmsg.Key(binary.BigEndian.Uint16(request[4:]))
	}
	failed := c.err
	c.mu.Unlock()
	if failed != nil {
		return 0, failed
	}
	n, err := c.Conn.Write(request)
	c.mu.Lock()
	defer c.mu.Unlock()
	return n, c.explainLocked(err)
}

// Read implements net.Conn.
func (c *explainingConn) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case n == 0:
	case c.stage == StageAPIVersions:
		if cause := FirstBytesCause(into[:n]); cause != CauseUnknown {
			return 0, c.explainLocked(&DisconnectError{Cause: cause, Err: io.ErrUnexpectedEOF})
		}
		c.stage = StageFirstRequest
	case c.lastKey != kmsg.ApiVersions:
		c.stage = StageEstablished
	}
	return n, c.explainLocked(err)
}

func (c *explainingConn) explainLocked(err error) error {
	if err == nil {
		return nil
	}
	if c.err != nil {
		return c.err
	}
	err = c.cfg.ExplainDisconnect(c.stage, err)
	if _, disconnected := errors.AsType[*DisconnectError](err); !disconnected {
		return err
	}
	c.err = &BrokerError{Address: c.address, Err: err}
	return c.err
}

// BrokerError is a failure of the admin client's connection to one address.
type BrokerError struct {
	Address string
	Err     error
}

// Error names the address.
func (e *BrokerError) Error() string {
	return fmt.Sprintf("broker %s: %s", e.Address, WithoutAddresses(e.Err))
}

// Unwrap returns the cause.
func (e *BrokerError) Unwrap() error { return e.Err }

// rewordedError is an error with a different message.
type rewordedError struct {
	message string
	err     error
}

func (e *rewordedError) Error() string { return e.message }
func (e *rewordedError) Unwrap() error { return e.err }

// withKafkaNames replaces sarama's own descriptions in an error message with Kafka's error names, which operators can
// search for. Some of sarama's descriptions are misleading, such as "we should never receive this!!!".
func withKafkaNames(err error) error {
	if err == nil {
		return nil
	}
	message := strings.ReplaceAll(err.Error(), sarama.ErrOutOfBrokers.Error(), "no broker is reachable")
	for code := int16(-1); code <= lastCode; code++ {
		if known := kerr.TypedErrorForCode(code); known != nil && known.Code == code && errors.Is(err, sarama.KError(code)) {
			message = strings.ReplaceAll(message, sarama.KError(code).Error(), known.Error())
		}
	}
	return &rewordedError{message: strings.ReplaceAll(message, "\n", "; "), err: err}
}
