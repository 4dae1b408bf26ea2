package clientswitch

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client describes the connections with one Identity, including those that have closed within ClientMemory. They can belong
// to several applications, because most libraries have a default client ID. The lists are sorted. They have only the topics,
// groups and IDs that a broker has allowed the client to use.
type Client struct {
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	Software string `json:"software,omitempty"` // the name and version from ApiVersions (KIP-511)
	// Mechanism is the SASL mechanism. User is known only for PLAIN, and for SCRAM without a delegation token.
	Mechanism string `json:"mechanism,omitempty"`
	User      string `json:"user,omitempty"`

	Connections int  `json:"connections"`
	NoAcks      bool `json:"no_acks,omitempty"` // it has produced with acks=0
	// Produces and Consumes hold topic names. A topic whose name the gateway has not seen is listed by its topic ID on the
	// active cluster.
	Produces []string `json:"produces,omitempty"`
	Consumes []string `json:"consumes,omitempty"`
	// ProducerIDs holds the IDs that the brokers see. -1 means batches without idempotence.
	ProducerIDs      []int64  `json:"producer_ids,omitempty"`
	TransactionalIDs []string `json:"transactional_ids,omitempty"`
	Members          []Member `json:"members,omitempty"`
	// Commits lists the groups for which the client has committed offsets, with or without being a member.
	Commits  []string  `json:"commits,omitempty"`
	Requests []Request `json:"requests,omitempty"`

	// Closed lists the names in the other lists that only closed connections have used, if there is also an open connection.
	Closed []string `json:"closed,omitempty"`
	// Incomplete is true if the lists lack entries because of a size limit.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Request is a version of a Kafka API. In JSON, it is a string.
type Request struct{ Key, Version int16 }

// String returns a text such as "Produce v2".
func (r Request) String() string { return kmsg.NameForKey(r.Key) + " v" + strconv.Itoa(int(r.Version)) }

// MarshalText returns the result of String.
func (r Request) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText sets Key to -1 for an API that only a newer gateway knows, so that its report is not rejected.
func (r *Request) UnmarshalText(text []byte) error {
	name, number, _ := strings.Cut(string(text), " v")
	version, err := strconv.ParseInt(number, 10, 16)
	*r = Request{Key: -1, Version: int16(version)}
	for key := range int16(kmsg.MaxKey + 1) {
		if kmsg.NameForKey(key) == name {
			r.Key = key
			break
		}
	}
	return err
}

// Identity is everything by which a gateway can distinguish clients.
type Identity struct{ ClientID, Host, Software, Mechanism, User string }

// Owner returns the part of the identity that a client cannot choose freely. Size limits are divided among the owners.
func (id Identity) Owner() Identity {
	if id.User != "" {
		return Identity{User: id.User}
	}
	return Identity{Host: id.Host}
}

// Compare orders identities by client ID first.
func (id Identity) Compare(other Identity) int {
	return cmp.Or(cmp.Compare(id.ClientID, other.ClientID), cmp.Compare(id.Host, other.Host), cmp.Compare(id.User, other.User),
		cmp.Compare(id.Software, other.Software), cmp.Compare(id.Mechanism, other.Mechanism))
}

// Identity returns the identity of the client.
func (c *Client) Identity() Identity {
	return Identity{ClientID: c.ClientID, Host: c.Host, Software: c.Software, Mechanism: c.Mechanism, User: c.User}
}

// Idle reports whether the client has used nothing that needs an ACL. Anyone who can log in can be such a client.
func (c *Client) Idle() bool {
	return len(c.Produces)+len(c.Consumes)+len(c.ProducerIDs)+len(c.TransactionalIDs)+len(c.Members)+len(c.Commits) == 0
}

// StillUses reports whether an open connection has used a name from the lists of the client. The empty name
// stands for the client itself.
func (c *Client) StillUses(name string) bool {
	_, closed := slices.BinarySearch(c.Closed, name)
	return c.Connections > 0 && (!closed || name == "")
}

func (c *Client) names() []string {
	names := slices.Concat(c.Produces, c.Consumes, c.TransactionalIDs, c.Commits)
	for _, member := range c.Members {
		names = append(names, member.Group, member.ID)
	}
	for _, request := range c.Requests {
		names = append(names, request.String())
	}
	return names
}

// MergeClients combines the entries that have the same identity, in the order of their first entries.
func MergeClients(entries []Client) []Client {
	var order []Identity
	parts := map[Identity][]*Client{}
	for i := range entries {
		id := entries[i].Identity()
		if parts[id] == nil {
			order = append(order, id)
		}
		parts[id] = append(parts[id], &entries[i])
	}

	merged := make([]Client, len(order))
	for i, id := range order {
		merged[i] = merge(id, parts[id])
	}
	return merged
}

// NewClient returns a client without connections.
func NewClient(id Identity) Client {
	return Client{ClientID: id.ClientID, Host: id.Host, Software: id.Software, Mechanism: id.Mechanism, User: id.User}
}

func merge(id Identity, parts []*Client) Client {
	all := NewClient(id)
	someClosed := false
	for _, part := range parts {
		all.Connections += part.Connections
		all.NoAcks = all.NoAcks || part.NoAcks
		all.Incomplete = all.Incomplete || part.Incomplete
		all.Produces = append(all.Produces, part.Produces...)
		all.Consumes = append(all.Consumes, part.Consumes...)
		all.ProducerIDs = append(all.ProducerIDs, part.ProducerIDs...)
		all.TransactionalIDs = append(all.TransactionalIDs, part.TransactionalIDs...)
		all.Members = append(all.Members, part.Members...)
		all.Commits = append(all.Commits, part.Commits...)
		all.Requests = append(all.Requests, part.Requests...)
		someClosed = someClosed || part.Connections == 0 || len(part.Closed) > 0
	}

	for _, names := range []*[]string{&all.Produces, &all.Consumes, &all.TransactionalIDs, &all.Commits} {
		*names = distinct(*names, cmp.Compare)
	}
	all.ProducerIDs = distinct(all.ProducerIDs, cmp.Compare)
	all.Members = distinct(all.Members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Protocol, b.Protocol))
	})
	all.Requests = distinct(all.Requests, func(a, b Request) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	})
	if someClosed && all.Connections > 0 {
		all.Closed = closedNames(parts)
	}
	return all
}

func closedNames(parts []*Client) []string {
	inUse := map[string]bool{}
	for _, part := range parts {
		for _, name := range part.names() {
			inUse[name] = inUse[name] || part.StillUses(name)
		}
	}
	maps.DeleteFunc(inUse, func(_ string, used bool) bool { return used })
	return slices.Sorted(maps.Keys(inUse))
}

func distinct[T any](items []T, compare func(a, b T) int) []T {
	slices.SortFunc(items, compare)
	return slices.CompactFunc(items, func(a, b T) bool { return compare(a, b) == 0 })
}
