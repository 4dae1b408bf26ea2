package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// checkZooKeeper reports whether at least one ZooKeeper server responds. A client needs only one reachable server.
func (p *checker) checkZooKeeper(ctx context.Context, key, text string, security zkconn.Security) bool {
	hosts, _ := zkconn.SplitAddress(text)
	responses := make([]string, len(hosts))
	var probes sync.WaitGroup // query all servers concurrently, so that their timeouts do not add up
	for i, host := range hosts {
		probes.Go(func() {
			err := zkconn.Probe(ctx, host, security, requestTimeout)
			if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
				err = dial.Err // omit the address from the error message
			}
			if err != nil {
				responses[i] = host + ": " + err.Error()
			}
		})
	}
	probes.Wait()
	failures := slices.DeleteFunc(responses, func(failure string) bool { return failure == "" })
	at := result{OK, key, text, "ZooKeeper responds", ""}
	if len(failures) > 0 {
		at = result{
			Severity: Warning,
			Key:      key,
			Value:    text,
			Reason:   strings.Join(failures, "; "),
			Fix:      "check that ZooKeeper is running, and check the address and the network",
		}
	}
	if len(failures) == len(hosts) {
		at.Severity = Error
	}
	p.add(at)
	return at.Severity != Error
}

// inspectTimeout limits the traversal of one ZooKeeper tree, so that a huge tree leaves time for the other checks.
const inspectTimeout = 15 * time.Second

// These texts describe what an unauthenticated ZooKeeper client can do if the nodes of a tree have an open ACL.
const (
	coordinationExposure = "any ZooKeeper client can add topics, reassign partitions and run admin commands, " +
		"without the API token"
	offsetsExposure = "any ZooKeeper client can rewrite committed offsets, which skips or duplicates records"
)

// checkZooKeeperTrees checks that the ensembles are reachable, that the credentials work, and that no node has an open
// ACL.
func (p *checker) checkZooKeeperTrees(ctx context.Context) {
	trees, err := zookeeper.TreesOf(p.file)
	if err != nil {
		p.add(result{Error, "coordination.zookeeper", p.file.Coordination.ZooKeeper, err.Error(), "correct the setting"})
		return
	}
	coordination := trees.Coordination
	offsets := trees.Offsets
	reachable := p.checkZooKeeper(ctx, "coordination.zookeeper", coordination.Address, coordination.Security)
	if reachable {
		p.checkZooKeeperSecurity(ctx, coordination, coordinationExposure)
	}
	if offsets.Address == "" {
		return
	}
	if offsets.Address != coordination.Address || offsets.Security.TLSKey != coordination.Security.TLSKey {
		reachable = p.checkZooKeeper(ctx, "offsets.zookeeper", offsets.Address, offsets.Security)
	}
	if reachable {
		p.checkZooKeeperSecurity(ctx, offsets, offsetsExposure)
	}
}

func (p *checker) checkZooKeeperSecurity(ctx context.Context, tree zkconn.Tree, exposure string) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	security := tree.Security
	report, err := tree.Inspect(ctx, zkconn.AllNodes)
	at := result{Severity: Warning, Key: security.AuthKey}
	if security.Digest != nil {
		at.Value = fmt.Sprint(security.Digest)
	}

	switch {
	case zkconn.AccessDenied(err):
		at.Severity = Error
		at.Reason = err.Error()
		at.Fix = "see docs/guides/security.md#zookeeper"
	case security.Digest == nil:
		at.Reason = fmt.Sprintf("is not set, so the nodes in %s are open to everyone: %s", tree.Path, exposure)
		at.Fix = "set it and run `causeway zookeeper secure`, or restrict network access to ZooKeeper"
	case len(report.Open) > 0:
		at.Reason = fmt.Sprintf("%d of %d existing nodes are open to everyone, such as %s: %s",
			len(report.Open), report.Nodes, report.Open[0], exposure)
		at.Fix = "run `causeway zookeeper secure`"
	case err != nil:
		at.Reason = fmt.Sprintf("failed to check the ACLs in %s: %v", tree.Path, err)
		at.Fix = "run the check again"
	default:
		at.Severity = OK
		at.Reason = fmt.Sprintf("can write to %s, and none of its nodes is open to everyone", tree.Path)
	}

	p.add(at)
	if security.Digest != nil && security.TLS == nil {
		p.add(result{
			Severity: Warning,
			Key:      security.TLSKey,
			Reason:   "is not set, so the ZooKeeper password is sent in clear text",
			Fix:      "configure TLS for ZooKeeper and connect to the servers' secureClientPort",
		})
	}
}
