package zkconn

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

const (
	// auditLimit is the maximum number of znodes per tree that the startup ACL check reads. It limits the load on
	// ZooKeeper. A partial check is enough: if a tree was created without authentication, its top znodes are
	// unprotected too, and the check reads those first.
	auditLimit = 2000

	auditRetryMin = time.Second
	auditRetryMax = time.Minute
)

// Audit logs warnings about nodes and connections that are unprotected although authentication is configured. It does
// nothing if no tree has credentials. It waits for ZooKeeper, and returns when it has inspected every tree once or when
// ctx is canceled.
func Audit(ctx context.Context, log hclog.Logger, trees ...Tree) {
	if !slices.ContainsFunc(trees, func(t Tree) bool { return t.Security.Digest != nil }) {
		return
	}
	for _, t := range trees {
		t.audit(ctx, log.With("zookeeper", t.Address, "path", t.Path))
	}
}

func (t Tree) audit(ctx context.Context, log hclog.Logger) {
	if t.Security.Digest == nil {
		log.Warn("ZooKeeper authentication is not configured for this ensemble; any client can change its nodes",
			"key", t.Security.authKey())
		return
	}
	if t.Security.TLS == nil {
		log.Warn("the ZooKeeper password is sent in clear text because TLS is not configured", "key", t.Security.tlsKey())
	}
	retry := backoff.New(auditRetryMin, auditRetryMax)
	for {
		report, err := t.Inspect(ctx, auditLimit)
		if len(report.Open) > 0 {
			log.Warn("existing ZooKeeper nodes are open to anonymous clients; run `causeway zookeeper secure` to close them",
				"open", len(report.Open), "inspected", report.Nodes, "example", report.Open[0])
		}
		if AccessDenied(err) {
			log.Error("ZooKeeper denied access; check the credentials and ACLs", "error", err)
			return
		}
		if err == nil || len(report.Open) > 0 || retry.Wait(ctx) != nil { // The process's own sessions log connection errors.
			return
		}
	}
}
