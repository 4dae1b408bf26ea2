package lifecycle

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

const hostileClient = clientPrefix + "-hostile"

// hostileClientOptions are drawn last, so that they do not change the actions of a seed.
var hostileClientOptions = []option{
	{"hostile-client", 25},
	{"small-memory", 35},     // the gateways have the lowest --memory, and a client exhausts it during each cutover command
	{"hostile-viewer", 35},   // the API has tokens, and a viewer keeps it busy during each cutover command
	{"unchecked-groups", 35}, // group sync is slow during each failover, which accepts groups_not_checked
}

// startHostileClient sends writes that need no ACL, and never reads a response. It is not a fault, so the oracle expects
// the same results as without it.
func (w *world) startHostileClient() {
	ctx, cancel := context.WithCancel(context.Background())
	w.clients.cancel[hostileClient] = cancel

	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(hostileClient))
	var frames []byte
	for _, req := range []kmsg.Request{
		&kmsg.EndTxnRequest{TransactionalID: hostileClient, ProducerID: -1},
		&kmsg.ProduceRequest{Version: 8, Acks: 0},
		&kmsg.AddOffsetsToTxnRequest{TransactionalID: hostileClient, ProducerID: -1},
	} {
		frames = append(frames, formatter.AppendRequest(nil, req, 0)...)
	}

	dial := w.clientDialer(fastClient)
	w.clients.running.Go(func() {
		for backoff.Sleep(ctx, 400*time.Millisecond) {
			conn, err := dial(ctx, "tcp", net.JoinHostPort(gatewayService, bootstrapPort))
			if err != nil {
				continue
			}
			_ = conn.SetDeadline(time.Now().Add(time.Second))
			_, _ = conn.Write(frames)
			backoff.Sleep(ctx, 400*time.Millisecond)
			_ = conn.Close()
		}
	})
}
