package transcript

import (
	"bytes"
	"context"
	_ "embed" // for the recorded tree
	"encoding/json"
	"errors"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

//go:embed testdata/federated-tree.jsonl
var federatedTree []byte

// WriteTree creates the recorded znodes of a running federated uReplicator. The deployment is labdep, and it mirrors
// the topics alpha (expanded to 6 partitions) and beta (2 partitions) from cluster1 to cluster2. The ephemeral znodes
// belong to s, so the deployment counts as stopped after s is closed.
//
// The recording has all paths, but the data of only one znode of each kind. The two ideal states of beta were derived
// from those of alpha and from the recorded REST responses. The other znodes without recorded data are empty.
func WriteTree(ctx context.Context, s *zkconn.Session) error {
	for decoder := json.NewDecoder(bytes.NewReader(federatedTree)); decoder.More(); {
		var node struct {
			Path      string `json:"path"`
			Data      string `json:"data"`
			Ephemeral bool   `json:"ephemeral"`
		}
		if err := decoder.Decode(&node); err != nil {
			return err
		}
		create := s.CreateAll
		if node.Ephemeral {
			create = s.CreateEphemeral
		}
		if err := create(ctx, node.Path, []byte(node.Data)); err != nil && !errors.Is(err, zkconn.ErrExists) {
			return err
		}
	}
	return nil
}
