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
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	maxConcurrentDials = 8                   // addresses or brokers
	requestTimeout     = 10 * time.Second    // one of them
	certificateWarning = 14 * 24 * time.Hour // a certificate: time to issue another one
	zstdVersion        = 7                   // of Produce, the first that may carry zstd (KIP-110)
)

// clusterInfo is one cluster of the route, queried with the clients that a mirror uses.
type clusterInfo struct {
	role       string // source or target
	cfg        cluster.Config
	client     *wire.Client
	admin      *cluster.Admin
	reachable  bool
	id         string // the cluster's; "" if it has none
	brokers    int
	oldest     map[kmsg.Key]int16 // by request: the newest version that all reached brokers speak
	operations int32              // on the cluster itself, as bits; unknownOperations

	configs    map[string]string // of one broker
	configsErr error             // why there are none
}

func newClusterInfo(role string, cfg cluster.Config) (*clusterInfo, error) {
	cfg = cfg.WithRole(role)
	client, err := wire.NewClient(cfg, hclog.NewNullLogger())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", role, err)
	}
	return &clusterInfo{role: role, cfg: cfg, client: client, admin: cluster.NewAdmin(cfg, hclog.NewNullLogger()), oldest: map[kmsg.Key]int16{}, operations: unknownOperations}, nil
}

func (s *clusterInfo) close() {
	s.client.Close()
	_ = s.admin.Close() // it has only read
}

func (s *clusterInfo) key(name string) string { return "route." + s.role + "." + name }

// reach connects to each bootstrap address, and then to the advertised address of each broker.
func (s *clusterInfo) reach(ctx context.Context, r *Report) {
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
	_ = group.Wait() // none of them fails
	for _, p := range found {
		s.reachable = s.reachable || p.Severity != Error
	}
	for _, p := range found {
		if s.reachable && p.Severity == Error {
			p.Severity = Warning // the others lead to the cluster as well, until they are down
		}
		r.add(p)
	}
	if s.reachable {
		s.reachBrokers(ctx, r)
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
	ends := certificateEnd(conn)
	_ = conn.Close() // nothing was sent
	alone := s.cfg
	alone.Bootstrap = []string{address}
	client, err := wire.NewClient(alone, hclog.NewNullLogger())
	if err != nil {
		return s.failure(at, err)
	}
	defer client.Close()
	metadata, err := describe(limited, client, []string{})
	if err != nil {
		return s.failure(at, err)
	}
	at.Reason = "answers for a cluster of " + human.Plural(len(metadata.Brokers), "broker")
	if !ends.IsZero() && time.Until(ends) < certificateWarning {
		at.Severity, at.Remedy = Warning, "renew the broker's certificate"
		at.Reason = "the broker's certificate ends " + ends.UTC().Format(time.RFC3339)
	}
	return at
}

// certificateEnd is when the first certificate of the broker's chain ends; zero without TLS.
func certificateEnd(conn net.Conn) (first time.Time) {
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
	case err != nil || end.IsZero(): // Validate has reported invalid files
	case time.Until(end) <= 0:
		r.add(result{Error, s.key("tls"), end.UTC().Format(time.RFC3339), "our own certificate has ended", "issue another one"})
	case time.Until(end) < certificateWarning:
		r.add(result{Warning, s.key("tls"), end.UTC().Format(time.RFC3339), "our own certificate ends then", "issue another one before"})
	}
}

// failure turns an error of a connection or a request into an error finding.
func (s *clusterInfo) failure(at result, err error) result {
	at.Severity, at.Reason, at.Remedy = Error, cause(err), "look into the broker's log"
	switch cluster.Classify(err) {
	case cluster.Unreachable:
		at.Remedy = "start the broker, or mend the address or the way to it"
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // it is there, and does not like what it gets
			at.Remedy = "if it wants TLS or SASL, mend tls and sasl of route." + s.role
		}
	case cluster.Authentication:
		at.Remedy = "mend tls and sasl of route." + s.role + ", or the broker's list of users"
	case cluster.Authorization:
		at.Remedy = "grant it to the mirror's user, see docs/security.md"
	case cluster.Invalid, cluster.NotFound, cluster.Exists, cluster.Other:
	}
	return at
}

// cause is the innermost part of an error that says what happened; the address stands before it already.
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

// reachBrokers connects to all of them: partitions are copied from and to the one that leads them, whatever address led to the cluster.
func (s *clusterInfo) reachBrokers(ctx context.Context, r *Report) {
	metadata, err := describe(ctx, s.client, []string{})
	if err != nil {
		r.add(s.failure(result{Error, s.key("bootstrap"), strings.Join(s.cfg.Bootstrap, ","), "", ""}, err))
		s.reachable = false
		return
	}
	if metadata.Version >= 8 && metadata.Version <= 10 { // KIP-430; newer brokers omit the field and do not need IdempotentWrite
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
				at = s.failure(at, fmt.Errorf("can't be reached under the address that it advertises: %w", dialErr))
				at.Reason = "can't be reached under the address that it advertises: " + at.Reason
				at.Remedy += "; or mend its advertised.listeners"
				found[b.NodeID] = at
				return nil
			}
			s.recordVersions(conn)
			conn.Close()
			return nil
		})
	}
	_ = group.Wait() // none of them fails
	for _, id := range slices.Sorted(maps.Keys(found)) {
		r.add(found[id])
	}
	if len(found) == 0 {
		r.add(result{OK, s.role + " brokers", strconv.Itoa(s.brokers), "all reached under the addresses that they advertise", ""})
	}
	s.checkVersions(r)
	s.configs, s.configsErr = s.admin.BrokerConfig(ctx)
	s.checkBuffer(ctx, r, metadata.Brokers[0].Host)
}

// versionedRequests are the requests whose versions matter here.
var versionedRequests = []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.InitProducerID, kmsg.DescribeProducers, kmsg.Metadata}

func (s *clusterInfo) recordVersions(conn *wire.Conn) {
	for _, key := range versionedRequests {
		newest := conn.MaxVersion(key.Int16())
		if before, ok := s.oldest[key]; !ok || newest < before {
			s.oldest[key] = newest
		}
	}
}

// checkVersions requires record batches of version 2 (Kafka 0.11), and idempotent producers on the target.
func (s *clusterInfo) checkVersions(r *Report) {
	if len(s.oldest) == 0 {
		return
	}
	const remedy = "upgrade the brokers"
	if newest := s.oldest[kmsg.Fetch]; s.role == "source" && newest < 4 {
		r.add(result{Error, "source Fetch version", decimal(newest), "a broker is older than Kafka 0.11, whose batches are the first that are copied", remedy})
	}
	s.checkTopicIDs(r)
	if s.role != "target" {
		return
	}
	if newest := s.oldest[kmsg.Produce]; newest < 3 || s.oldest[kmsg.InitProducerID] < 0 {
		r.add(result{Error, "target Produce version", decimal(newest), "a broker is older than Kafka 0.11 and has no idempotent producers", remedy})
	}
	older := s.oldest[kmsg.DescribeProducers] < 0 // than 2.8
	if older && s.operations != unknownOperations && !allows(s.operations, kmsg.ACLOperationIdempotentWrite) {
		r.add(result{Error, "target rights", "no IdempotentWrite", s.cfg.Identity().Denial(cluster.ACLOnCluster("IdempotentWrite")), "grant IdempotentWrite on the cluster"})
	}
}

// checkTopicIDs warns about brokers on which a recreated topic can go unnoticed.
func (s *clusterInfo) checkTopicIDs(r *Report) {
	const firstWithTopicIDs = 10 // Metadata version (KIP-516)
	if s.oldest[kmsg.Metadata] >= firstWithTopicIDs {
		return
	}
	reason := "a broker is older than Kafka 2.8: a recreated topic is detected by comparing two record batches, " +
		"which is not possible after retention or compaction has removed both"
	if s.role == "target" {
		reason = "a broker is older than Kafka 2.8: a recreated topic is detected by its log end offset, " +
			"which can miss a topic that other producers have filled"
	}
	r.add(result{Warning, s.role + " topic IDs", "none", reason, "upgrade the brokers, or run `causeway partitions reset` after you recreate a topic"})
}

// describe requests metadata, including the authorized operations. An empty list requests no topic.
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
		panic("BUG: Metadata is answered by something else")
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err == nil && len(resp.Brokers) == 0 {
		err = errors.New("lists no brokers: it has not joined its cluster yet")
	}
	return resp, err
}

// unknownOperations means that the broker did not report the authorized operations, as before Kafka 2.3.
const unknownOperations = -1 << 31

// allows says whether an operation is among those that a broker lists as allowed.
func allows(operations int32, op kmsg.ACLOperation) bool { return operations&(1<<int(op)) != 0 }

// listOffsets lists the offsets at a timestamp for all partitions of some topics. It leaves out partitions with an
// error, because other checks report missing leaders and ACLs. An error means that the request timed out.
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
