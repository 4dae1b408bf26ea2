// Package gateway tests `causeway gateway` in front of real brokers with common clients: Kafka's command-line tools and
// Java clients, franz-go, sarama, and the mirror.
//
// All processes run on one machine, so the clients could reach the brokers directly. The tests use the gateway's
// metrics to check that the traffic goes through the gateway.
package gateway
