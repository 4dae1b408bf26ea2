package zkbrokers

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

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// ErrNone means that no live broker has a plaintext listener.
var ErrNone = errors.New("no live broker with a plaintext listener")

// Lookup finds the brokers of a Kafka cluster in its ZooKeeper. It implements cluster.BrokerLookup.
type Lookup struct {
	Address  string // HOST:PORT,…/chroot
	Security zkconn.Security
}

// String returns the address.
func (l Lookup) String() string { return l.Address }

// Brokers calls the function [Brokers].
func (l Lookup) Brokers(ctx context.Context) ([]string, error) {
	return Brokers(ctx, l.Address, l.Security)
}

// Brokers returns the sorted plaintext addresses (HOST:PORT) of the live brokers. address is a ZooKeeper connection
// string: HOST:PORT,…/chroot. It returns ErrNone, a context error or a ZooKeeper error.
func Brokers(ctx context.Context, address string, security zkconn.Security) ([]string, error) {
	session, err := zkconn.Connect(ctx, zkconn.Config{Address: address, Security: security}, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	defer session.Close()
	brokers, err := read(ctx, session)
	if err != nil {
		return nil, fmt.Errorf("list brokers in ZooKeeper %s: %w", address, err)
	}
	return brokers, nil
}

// read lists the registered brokers. It skips registrations that are deleted concurrently or cannot be parsed.
func read(ctx context.Context, session *zkconn.Session) ([]string, error) {
	const parent = "/brokers/ids"
	ids, err := session.Children(ctx, parent, nil)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, id := range ids {
		data, _, err := session.Get(ctx, parent+"/"+id, nil)
		if errors.Is(err, zkconn.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if broker := parse(data); broker != "" {
			out = append(out, broker)
		}
	}
	if len(out) == 0 {
		return nil, ErrNone
	}
	slices.Sort(out)
	return out, nil
}

// parse returns the plaintext address in a broker registration, or "" if there is none.
//
// In a registration, endpoints lists the listeners as NAME://host:port, and listener_security_protocol_map maps their
// names to protocols. The host and port fields describe the plaintext listener, and port is -1 if there is none.
func parse(data []byte) string {
	var r struct {
		Host      string            `json:"host"`
		Port      int               `json:"port"`
		Endpoints []string          `json:"endpoints"`
		Protocols map[string]string `json:"listener_security_protocol_map"`
	}
	if json.Unmarshal(data, &r) != nil {
		return ""
	}
	for _, endpoint := range r.Endpoints {
		name, rest, ok := strings.Cut(endpoint, "://")
		if protocol, mapped := r.Protocols[name]; mapped {
			name = protocol
		}
		if u, err := url.Parse("tcp://" + rest); ok && err == nil && name == "PLAINTEXT" && u.Hostname() != "" {
			return u.Host
		}
	}
	if r.Host != "" && r.Port > 0 {
		return net.JoinHostPort(r.Host, strconv.Itoa(r.Port))
	}
	return ""
}
