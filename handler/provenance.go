package handler

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// ProvenanceHeader is the key of the header that a route with `loops: drop` appends to each record. Its value is the
// Location of the source topic. A record that has passed several routes has one such header for each of them.
const ProvenanceHeader = "causeway.provenance"

// Location identifies a topic on a cluster.
type Location struct {
	ClusterID string
	Topic     string
	// TopicID tells topics apart whose clusters share a cluster ID, as those from Kafka's container image do. It is zero
	// before Kafka 2.8.
	TopicID route.TopicID
}

// String returns the value of ProvenanceHeader: CLUSTER_ID/TOPIC/TOPIC_ID. The last part is empty if it is unknown.
func (l Location) String() string { return l.ClusterID + "/" + l.Topic + "/" + l.TopicID.String() }

// Provenance prevents replication loops. It marks each record with its source topic, and drops the records that have been in
// the target topic before.
//
// The result for a record depends only on the record and on the two locations. The route's state has the cluster IDs, and a
// checkpoint has the topic IDs, so all workers that resume from one checkpoint keep the same records.
type Provenance struct {
	header       batch.Header
	targetPrefix string // the value for the target, without the topic ID
	targetID     string
}

// NewProvenance returns the Provenance for copying one topic. It returns an error if a header could not tell the source from
// the target.
func NewProvenance(source, target Location) (*Provenance, error) {
	if source.ClusterID == "" || target.ClusterID == "" {
		//nolint:err113 // only displayed
		return nil, errors.New("route.loops: drop needs the cluster IDs of the source and the target, " +
			"which brokers report from Kafka 0.10.1 on; use refuse, and rename the copies with route.topics.rename")
	}

	withoutID := Location{ClusterID: target.ClusterID, Topic: target.Topic}
	p := &Provenance{
		header:       batch.Header{Key: ProvenanceHeader, Value: []byte(source.String())},
		targetPrefix: withoutID.String(),
		targetID:     target.TopicID.String(),
	}
	if p.namesTarget(p.header) {
		//nolint:err113 // only displayed
		return nil, fmt.Errorf("route.loops: drop cannot tell topic %s on the source from that on the target, "+
			"because both clusters have the cluster ID %s and the topic IDs (KIP-516) are missing or equal; "+
			"use refuse, and rename the copies with route.topics.rename", source.Topic, source.ClusterID)
	}
	return p, nil
}

// Returned reports whether a record has been in the target topic before.
func (p *Provenance) Returned(r *batch.Record) bool {
	return slices.ContainsFunc(r.Headers, p.namesTarget)
}

// namesTarget reports whether a header is the ProvenanceHeader of the target topic. An unknown topic ID matches any other,
// because a topic gets its ID when its cluster is upgraded.
func (p *Provenance) namesTarget(h batch.Header) bool {
	if h.Key != ProvenanceHeader {
		return false
	}
	id, sameName := strings.CutPrefix(string(h.Value), p.targetPrefix)
	return sameName && (id == p.targetID || id == "" || p.targetID == "")
}

// Wrap returns the replacement for Topic.Records, which may be nil. The result drops a returned record, applies the filter
// and the transform to any other record, and appends the header last.
func (p *Provenance) Wrap(records func(*batch.Record) (batch.Verdict, error)) func(*batch.Record) (batch.Verdict, error) {
	return func(r *batch.Record) (batch.Verdict, error) {
		if p.Returned(r) {
			return batch.Drop, nil
		}
		if records != nil {
			verdict, err := records(r)
			if err != nil || verdict == batch.Drop {
				return verdict, err
			}
		}
		r.Headers = append(r.Headers, p.header)
		return batch.Changed, nil
	}
}
