package backend

import (
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// zooKeeperCatalog returns the catalog of a deployment on ZooKeeper, which closes together with the process. It does no
// network I/O.
func zooKeeperCatalog(p *process.Process, f *config.File) (coordination.Catalog, error) {
	trees, err := f.ZooKeeperTrees()
	if err != nil {
		return nil, err
	}
	catalog := zookeeper.NewCatalog(helix.Config{
		ZooKeeper: f.Coordination.ZooKeeper, Cluster: helix.Cluster(f.Coordination.Cluster),
		Security: trees.Coordination.Security, SessionTimeout: f.Coordination.SessionTimeout.Duration(),
	}, p.Log.Named("routes"))
	p.OnClose(func() error { catalog.Close(); return nil })
	return catalog, nil
}
