package route

// ClusterIdentity is the part of a Metadata response that tells clusters apart. The cluster ID alone is not enough,
// because clusters that were created from the same image can share it.
type ClusterIdentity struct {
	ID      string
	Brokers []string           // the advertised addresses, sorted by broker ID
	Topics  map[string]TopicID // the IDs of the requested topics, if the cluster has reported them
	Missing map[string]bool    // the requested topics that do not exist
}
