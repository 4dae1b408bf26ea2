package errclass_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

func TestOf(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		give error
		want errclass.Class
	}{
		{nil, errclass.Other},
		{errors.New("anything"), errclass.Other},
		{context.Canceled, errclass.Other},
		{context.DeadlineExceeded, errclass.Unreachable},
		{io.EOF, errclass.Unreachable},
		{io.ErrUnexpectedEOF, errclass.Unreachable},
		{net.ErrClosed, errclass.Unreachable},
		{os.ErrDeadlineExceeded, errclass.Unreachable},
		{&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}, errclass.Unreachable},
		{&net.DNSError{Err: "no such host", Name: "x", IsNotFound: true}, errclass.Unreachable},
		{sarama.Wrap(sarama.ErrOutOfBrokers, io.EOF), errclass.Unreachable},
		{sarama.ErrNotController, errclass.Unreachable},
		{sarama.ErrRequestTimedOut, errclass.Unreachable},
		{kerr.NotLeaderForPartition, errclass.Unreachable},
		{&net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}, errclass.Authentication},
		{&cluster.AuthenticationError{Mechanism: "SCRAM-SHA-256", Err: io.EOF}, errclass.Authentication},
		{sarama.ErrSASLAuthenticationFailed, errclass.Authentication},
		{sarama.Wrap(sarama.ErrOutOfBrokers, sarama.Wrap(sarama.ErrSASLAuthenticationFailed, errors.New("why"))), errclass.Authentication},
		{kerr.SaslAuthenticationFailed, errclass.Authentication},
		{kerr.UnsupportedSaslMechanism, errclass.Authentication},
		{sarama.ErrTopicAuthorizationFailed, errclass.Authorization},
		{kerr.ClusterAuthorizationFailed, errclass.Authorization},
		{kerr.TransactionalIDAuthorizationFailed, errclass.Authorization},
		{sarama.ErrUnknownTopicOrPartition, errclass.NotFound},
		{kerr.UnknownTopicID, errclass.NotFound},
		{sarama.ErrTopicAlreadyExists, errclass.Exists},
		{&sarama.TopicError{Err: sarama.ErrPolicyViolation}, errclass.Invalid},
		{&sarama.TopicPartitionError{Err: sarama.ErrInvalidPartitions}, errclass.Invalid},
		{kerr.InvalidConfig, errclass.Invalid},
		{sarama.ConfigurationError("x"), errclass.Invalid},
		{&cluster.ConfigError{Key: "x"}, errclass.Invalid},
	} {
		t.Run(fmt.Sprint(row.give), func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, errclass.Of(row.give))
			if row.give != nil {
				require.Equal(t, row.want, errclass.Of(fmt.Errorf("create topic x: %w", row.give)))
			}
		})
	}
	require.Equal(t, "authorization", errclass.Authorization.String())
	require.Equal(t, "other", errclass.Class(77).String())
}
