package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/auth"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	maxConcurrentDials = 8                   // applies to bootstrap addresses and to brokers
	requestTimeout     = 10 * time.Second    // per address or broker
	certificateWarning = 14 * 24 * time.Hour // warn this long before a certificate expires
	zstdVersion        = 7                   // the first Produce version that supports zstd (KIP-110)
)

// clusterInfo describes the source or the target cluster. The cluster is queried with the same clients that a running
// mirror uses.
type clusterInfo struct {
	role       string // source or target
	cfg        cluster.Config
	client     *wire.Client
	admin      *cluster.Admin
	reachable  bool
	id         string // the cluster ID; empty if the cluster has none
	brokers    int
	versions   map[kmsg.Key]int16 // per API key, the highest version that all reachable brokers support
	operations int32              // bit set of the authorized cluster operations, or unknownOperations

	configs    map[string]string // the configs of one broker
	configsErr error             // set if the configs could not be read
}

func newClusterInfo(role string, cfg cluster.Config) (*clusterInfo, error) {
	cfg = cfg.WithRole(role)
	client, err := wire.NewClient(cfg, hclog.NewNullLogger())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", role, err)
	}
	return &clusterInfo{role: role, cfg: cfg, client: client, admin: cluster.NewAdmin(cfg, hclog.NewNullLogger()), versions: map[kmsg.Key]int16{}, operations: unknownOperations}, nil
}

func (s *clusterInfo) close() {
	s.client.Close()
	_ = s.admin.Close() // read-only use, so a close error is harmless
}

func (s *clusterInfo) key(name string) string { return "route." + s.role + "." + name }

// connect connects to each bootstrap address, and then to the advertised address of each broker.
func (s *clusterInfo) connect(ctx context.Context, r *Report) {
	s.checkOwnCertificate(r)
	found := make([]result, len(s.cfg.Bootstrap))
	var group errgroup.Group
	group.SetLimit(maxConcurrentDials)
	for i, address := range s.cfg.Bootstrap {
		group.Go(func() error {
			found[i] = s.tryAddress(ctx, address)
			return nil
		})
	}
	_ = group.Wait() // the goroutines never return an error
	for _, p := range found {
		s.reachable = s.reachable || p.Severity != Error
	}
	for _, p := range found {
		if s.reachable && p.Severity == Error {
			p.Severity = Warning // the cluster is still reachable through the other addresses
		}
		r.add(p)
	}
	if s.reachable {
		s.connectBrokers(ctx, r)
	}
}

// tryAddress sends a Metadata request to one address, through TLS and SASL.
func (s *clusterInfo) tryAddress(ctx context.Context, address string) result {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	at := result{OK, s.key("bootstrap"), address, "", ""}
	conn, err := s.cfg.Dial(limited, address)
	if err != nil {
		return s.failure(at, err)
	}
	ends := certificateExpiry(conn)
	_ = conn.Close() // the connection is no longer needed
	single := s.cfg
	single.Bootstrap = []string{address}
	client, err := wire.NewClient(single, hclog.NewNullLogger())
	if err != nil {
		return s.failure(at, err)
	}
	defer client.Close()
	metadata, err := describe(limited, client, []string{})
	if err != nil {
		return s.failure(at, err)
	}
	at.Reason = "connected to a cluster of " + human.Plural(len(metadata.Brokers), "broker")
	if !ends.IsZero() && time.Until(ends) < certificateWarning {
		at.Severity, at.Fix = Warning, "renew the broker's certificate"
		at.Reason = "the broker's certificate expires at " + ends.UTC().Format(time.RFC3339)
	}
	return at
}

// certificateExpiry returns the earliest expiry time in the broker's certificate chain, or zero without TLS.
func certificateExpiry(conn net.Conn) (first time.Time) {
	encrypted, ok := conn.(*tls.Conn)
	if !ok {
		return first
	}
	for _, c := range encrypted.ConnectionState().PeerCertificates {
		if first.IsZero() || c.NotAfter.Before(first) {
			first = c.NotAfter
		}
	}
	return first
}

func (s *clusterInfo) checkOwnCertificate(r *Report) {
	end, err := s.cfg.CertificateExpiry()
	switch {
	case err != nil || end.IsZero(): // Validate has already reported invalid certificate files
	case time.Until(end) <= 0:
		r.add(result{Error, s.key("tls"), end.UTC().Format(time.RFC3339), "the client certificate has expired", "renew it"})
	case time.Until(end) < certificateWarning:
		r.add(result{Warning, s.key("tls"), end.UTC().Format(time.RFC3339), "the client certificate expires soon", "renew it before it expires"})
	}
}

// failure converts a connection error or a request error into a report entry with severity Error.
func (s *clusterInfo) failure(at result, err error) result {
	at.Severity, at.Reason, at.Fix = Error, cause(err), "check the broker's log"
	if login, ok := errors.AsType[*auth.Error](err); ok { // the broker was not involved
		at.Reason, at.Fix = login.Reason, login.Fix
		return at
	}
	switch cluster.Classify(err) {
	case cluster.Unreachable:
		at.Fix = "check that the broker is running, and check the address and the network"
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // the broker accepted the connection and then closed it
			at.Fix = "if the listener requires TLS or SASL, check the tls and sasl settings of route." + s.role
		}
	case cluster.Authentication:
		at.Fix = "check the tls and sasl settings of route." + s.role + ", and that the user exists on the broker"
	case cluster.Authorization:
		at.Fix = "grant the missing ACL to the mirror's principal (see docs/security.md)"
	case cluster.Invalid, cluster.NotFound, cluster.Exists, cluster.Other:
	}
	return at
}

// cause returns the innermost error message. It omits the address, which the finding already shows.
func cause(err error) string {
	if disconnect, ok := errors.AsType[*cluster.DisconnectError](err); ok {
		return disconnect.Error()
	}
	if broken, ok := errors.AsType[*net.OpError](err); ok && broken.Op != "remote error" && broken.Op != "local error" {
		return broken.Err.Error()
	}
	if link, ok := errors.AsType[*wire.LinkError](err); ok {
		return link.Err.Error()
	}
	return err.Error()
}

// connectBrokers connects to every broker. The mirror fetches from and produces to partition leaders, so a reachable
// bootstrap address is not enough.
func (s *clusterInfo) connectBrokers(ctx context.Context, r *Report) {
	metadata, err := describe(ctx, s.client, []string{})
	if err != nil {
		r.add(s.failure(result{Error, s.key("bootstrap"), strings.Join(s.cfg.Bootstrap, ","), "", ""}, err))
		s.reachable = false
		return
	}
	// Only these Metadata versions return the authorized cluster operations (KIP-430). Newer brokers omit the field,
	// and they do not require the IdempotentWrite ACL.
	if metadata.Version >= 8 && metadata.Version <= 10 {
		s.operations = metadata.AuthorizedOperations
	}
	s.brokers = len(metadata.Brokers)
	if metadata.ClusterID != nil {
		s.id = *metadata.ClusterID
	}
	var (
		mu    sync.Mutex // guards found and s.oldest
		found = map[int32]result{}
		group errgroup.Group
	)
	group.SetLimit(maxConcurrentDials)
	for _, b := range metadata.Brokers {
		group.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			conn, dialErr := s.client.Dial(limited, b.NodeID)
			mu.Lock()
			defer mu.Unlock()
			if dialErr != nil {
				at := result{Key: s.role + " broker " + decimal(b.NodeID), Value: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
				at = s.failure(at, fmt.Errorf("unreachable at its advertised address: %w", dialErr))
				at.Reason = "unreachable at its advertised address: " + at.Reason
				at.Fix += "; or correct its advertised.listeners"
				found[b.NodeID] = at
				return nil
			}
			s.recordVersions(conn)
			conn.Close()
			return nil
		})
	}
	_ = group.Wait() // the goroutines never return an error
	for _, id := range slices.Sorted(maps.Keys(found)) {
		r.add(found[id])
	}
	if len(found) == 0 {
		r.add(result{OK, s.role + " brokers", strconv.Itoa(s.brokers), "all are reachable at their advertised addresses", ""})
	}
	s.checkVersions(r)
	s.configs, s.configsErr = s.admin.BrokerConfig(ctx)
	s.checkBuffer(ctx, r, metadata.Brokers[0].Host)
}

// versionedRequests are the requests whose supported versions are checked.
var versionedRequests = []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.InitProducerID, kmsg.DescribeProducers, kmsg.Metadata, kmsg.DeleteRecords}

func (s *clusterInfo) recordVersions(conn *wire.Conn) {
	for _, key := range versionedRequests {
		newest := conn.MaxVersion(key.Int16())
		if before, ok := s.versions[key]; !ok || newest < before {
			s.versions[key] = newest
		}
	}
}

// checkVersions checks that the brokers are recent enough for their role.
func (s *clusterInfo) checkVersions(r *Report) {
	if len(s.versions) == 0 {
		return
	}
	const fix = "upgrade the brokers"
	if s.role == "source" && s.versions[kmsg.Fetch] < 0 {
		r.add(result{Error, "source Fetch version", "unsupported", "a broker is older than Kafka 0.10.2, the oldest supported source", fix})
	}
	s.checkTopicIDs(r)
	if s.role != "target" {
		return
	}
	if s.versions[kmsg.Produce] < 0 {
		r.add(result{Error, "target Produce version", "unsupported", "a broker is older than Kafka 0.11, the oldest supported target", fix})
	}
}

// checkTopicIDs warns about brokers without topic IDs, on which the mirror may not notice that a topic was recreated.
func (s *clusterInfo) checkTopicIDs(r *Report) {
	const firstWithTopicIDs = 10 // Metadata version (KIP-516)
	if s.versions[kmsg.Metadata] >= firstWithTopicIDs {
		return
	}
	reason := "a broker is older than Kafka 2.8: a recreated topic is detected by comparing two record batches, " +
		"which is not possible after retention or compaction has removed both batches"
	if s.role == "target" {
		reason = "a broker is older than Kafka 2.8: a recreated topic is detected by its log end offset, " +
			"so the recreation can go unnoticed if other producers have already refilled the topic"
	}
	r.add(result{Warning, s.role + " topic IDs", "none", reason, "upgrade the brokers, or run `causeway partitions reset` after you recreate a topic"})
}

// describe sends a Metadata request that includes the authorized operations. If the topic list is empty, no topics are
// requested.
func describe(ctx context.Context, client *wire.Client, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeClusterAuthorizedOperations, req.IncludeTopicAuthorizedOperations = true, true
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = new(name)
		req.Topics = append(req.Topics, t)
	}
	metadata, err := client.Request(ctx, -1, req)
	if err != nil {
		return nil, err
	}
	resp, ok := metadata.(*kmsg.MetadataResponse)
	if !ok {
		panic("BUG: the response to a Metadata request has another type")
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err == nil && len(resp.Brokers) == 0 {
		err = errors.New("the broker returned no brokers in its metadata; it has not joined its cluster yet")
	}
	return resp, err
}

// unknownOperations means that the broker did not report the authorized operations, as before Kafka 2.3.
const unknownOperations = -1 << 31

// allows reports whether op is in a bit set of authorized operations.
func allows(operations int32, op kmsg.ACLOperation) bool { return operations&(1<<int(op)) != 0 }

// listOffsets lists the offsets at a timestamp for all partitions of the topics. It omits partitions with an error,
// because other checks report missing leaders and ACLs. An error means that the request timed out.
func (s *clusterInfo) listOffsets(ctx context.Context, topics []*topicInfo, at int64, stable bool) (map[route.Partition]wire.ListedOffset, error) {
	leaders := map[route.Partition]int32{}
	for _, t := range topics {
		maps.Copy(leaders, t.leaders)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	listed, err := s.client.ListOffsets(ctx, leaders, at, stable)
	maps.DeleteFunc(listed, func(_ route.Partition, l wire.ListedOffset) bool { return l.Err != nil })
	return listed, err
}
