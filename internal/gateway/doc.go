// Package gateway is a Kafka proxy that exposes a whole cluster on one host. Each broker gets its own port on that host
// or, with TLS, its own host name on a shared port. Clients only need to reach the gateway, not the brokers.
//
// Each client connection has one broker connection. Frames are streamed between the two, so memory use does not depend
// on the frame size. The gateway inspects request headers and rewrites the responses that contain broker addresses
// (responses.go). It blocks an API version if it might be unable to rewrite the addresses in the response
// (versions.go). It learns the broker addresses from the responses that it forwards (directory.go), so it needs no
// Kafka credentials. SASL passes through, and clients authenticate directly with the brokers.
//
// A gateway can also follow a route, and then moves its clients to the other cluster at each cutover (DESIGN.md, and
// docs/adr/041-client-switch.md). It pauses the clients during the switch, which is called a hold (hold.go).
//
// Guarantees:
//   - Clients are never directed to a broker's real address.
//   - Responses are delivered in request order.
//   - No input of a client makes the gateway exceed Config.Memory (memory.go).
//   - After it has confirmed clientswitch.HoldAll, a gateway forwards no write until the leader ends the hold.
//   - During shutdown, in-flight requests get time to complete.
//
// Concurrency: there is one goroutine per port, one per client connection and one per broker connection. A gateway that
// follows a route has a few more for its reports. Run waits for all of them.
//
// This package must not import the data path, the control plane or the API.
package gateway
