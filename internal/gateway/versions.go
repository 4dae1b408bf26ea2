package gateway

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// API keys that need special handling.
const (
	keyProduce         = 0
	keyFetch           = 1
	keyMetadata        = 3
	keyFindCoordinator = 10
	keySASLHandshake   = 17
	keyAPIVersions     = 18
	keyDescribeQuorum  = 55
	keyDescribeCluster = 60
	keyShareFetch      = 78
	keyShareAck        = 79
)

// versionRange is the inclusive range of allowed versions of one API.
type versionRange struct{ lowest, highest int16 }

// allowedVersions returns the allowed versions by API key. Versions that kmsg does not know are blocked, because a new
// version can add broker addresses, as Produce version 10 did. APIs that only brokers and controllers use are also
// blocked.
func allowedVersions() map[int16]versionRange {
	all := map[int16]versionRange{}
	for key := range int16(kmsg.MaxKey + 1) {
		if req := kmsg.RequestForKey(key); req != nil && !internal(kmsg.Key(key)) {
			all[key] = versionRange{0, req.MaxVersion()}
		}
	}
	// From version 16, a Fetch response can contain broker addresses after the records (KIP-951), so the response would
	// have to be buffered. Limiting Fetch to version 15 lets the gateway always stream records. Clients are barely
	// affected, because version 15 also reports the new leader's ID.
	limit(all, keyFetch, 0, 15)
	limit(all, keyDescribeQuorum, 0, 1) // version 2 lists the controllers' addresses
	return all
}

func limit(all map[int16]versionRange, key, lowest, highest int16) {
	s := all[key]
	all[key] = versionRange{max(s.lowest, lowest), min(s.highest, highest)}
}

// internal reports whether only brokers and controllers use an API.
func internal(key kmsg.Key) bool {
	switch key {
	case kmsg.LeaderAndISR, kmsg.StopReplica, kmsg.UpdateMetadata, kmsg.ControlledShutdown, kmsg.Vote, kmsg.BeginQuorumEpoch, kmsg.EndQuorumEpoch,
		kmsg.AlterPartition, kmsg.Envelope, kmsg.FetchSnapshot, kmsg.BrokerRegistration, kmsg.BrokerHeartbeat,
		kmsg.AllocateProducerIDs,
		kmsg.ControllerRegistration, kmsg.AssignReplicasToDirs, kmsg.UpdateRaftVoter, kmsg.InitializeShareGroupState,
		kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState, kmsg.ReadShareGroupStateSummary:
		return true
	default:
		return false
	}
}

// unsupportedVersion is Kafka's UNSUPPORTED_VERSION error code.
const unsupportedVersion = 35

// limitVersions restricts an ApiVersions response to the allowed APIs and versions.
func limitVersions(resp *kmsg.ApiVersionsResponse, allowed map[int16]versionRange) {
	kept := resp.ApiKeys[:0]
	for _, k := range resp.ApiKeys {
		s, ok := allowed[k.ApiKey]
		k.MinVersion = max(k.MinVersion, s.lowest)
		k.MaxVersion = min(k.MaxVersion, s.highest)
		if ok && k.MinVersion <= k.MaxVersion {
			kept = append(kept, k)
		}
	}
	resp.ApiKeys = kept
}
