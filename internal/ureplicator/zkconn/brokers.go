package zkconn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// ErrNoBrokers means that no live broker has a plaintext listener.
var ErrNoBrokers = errors.New("no live broker with a plaintext listener")

// BrokerLookup finds the brokers of a Kafka cluster in its ZooKeeper, because uReplicator's options identify a cluster by
// that address. It implements cluster.BrokerLookup.
type BrokerLookup struct {
	Address  string // HOST:PORT,…/chroot
	Security Security
}

// String returns the address.
func (l BrokerLookup) String() string { return l.Address }

// Brokers returns the sorted plaintext addresses (HOST:PORT) of the live brokers. It returns ErrNoBrokers, a context
// error or a ZooKeeper error. It closes its connection before it returns.
func (l BrokerLookup) Brokers(ctx context.Context) ([]string, error) {
	session, err := Connect(ctx, Config{Address: l.Address, Security: l.Security}, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	defer session.Close()
	brokers, err := readBrokers(ctx, session)
	if err != nil {
		return nil, fmt.Errorf("list brokers in ZooKeeper %s: %w", l.Address, err)
	}
	return brokers, nil
}

// readBrokers lists the registered brokers. It skips registrations that are deleted concurrently or cannot be parsed.
func readBrokers(ctx context.Context, session *Session) ([]string, error) {
	const parent = "/brokers/ids"
	ids, err := session.Children(ctx, parent, nil)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, id := range ids {
		data, _, err := session.Get(ctx, parent+"/"+id, nil)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if broker := parseBroker(data); broker != "" {
			out = append(out, broker)
		}
	}

	if len(out) == 0 {
		return nil, ErrNoBrokers
	}
	slices.Sort(out)
	return out, nil
}

// parseBroker returns the plaintext address in a broker registration, or "" if there is none.
//
// In a registration, endpoints lists the listeners as NAME://host:port, and listener_security_protocol_map maps their
// names to protocols. The host and port fields describe the plaintext listener, and port is -1 if there is none.
func parseBroker(data []byte) string {
	var registration struct {
		Host      string            `json:"host"`
		Port      int               `json:"port"`
		Endpoints []string          `json:"endpoints"`
		Protocols map[string]string `json:"listener_security_protocol_map"`
	}
	if json.Unmarshal(data, &registration) != nil {
		return ""
	}

	for _, endpoint := range registration.Endpoints {
		name, rest, ok := strings.Cut(endpoint, "://")
		if protocol, mapped := registration.Protocols[name]; mapped {
			name = protocol
		}
		if u, err := url.Parse("tcp://" + rest); ok && err == nil && name == "PLAINTEXT" && u.Hostname() != "" {
			return u.Host
		}
	}
	if registration.Host != "" && registration.Port > 0 {
		return net.JoinHostPort(registration.Host, strconv.Itoa(registration.Port))
	}
	return ""
}
