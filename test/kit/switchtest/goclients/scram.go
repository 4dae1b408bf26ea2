package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// scramClient implements SCRAM-SHA-256 for sarama, which leaves that to the application.
type scramClient struct {
	session sasl.Session
	first   []byte // the client's first message
	done    bool
}

// Begin implements sarama.SCRAMClient.
func (s *scramClient) Begin(user, password, _ string) (err error) {
	mechanism := scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	s.session, s.first, err = mechanism.Authenticate(context.Background(), "")
	return err
}

// Step implements sarama.SCRAMClient.
func (s *scramClient) Step(challenge string) (string, error) {
	if challenge == "" {
		return string(s.first), nil
	}
	done, response, err := s.session.Challenge([]byte(challenge))
	s.done = done
	return string(response), err
}

// Done implements sarama.SCRAMClient.
func (s *scramClient) Done() bool { return s.done }
