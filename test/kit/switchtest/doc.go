// Package switchtest runs the processes of a client switch for test/real/gateway and test/bench: a mirror, gateways behind a TCP
// load balancer, and applications with unmodified clients of eight libraries. It uses Causeway only through the CLI. The
// gateways need the loopback addresses 127.0.0.2 and 127.0.0.3, which Linux has by default.
//
// Each client library is installed on first use, and has one process (see the directories clients, goclients and
// kafkago). The process exits at the end of its standard input. It reads one command per line, with tabs between the
// fields:
//
//	start NAME KEY=VALUE...   the keys are those of Client.settings
//	stop NAME                 closes the client
//	suspend NAME              stops polling (only Java consumers)
//	resume NAME
//
// The process writes one event per line, with spaces between the fields:
//
//	NAME record PARTITION PRODUCER:NUMBER   the record was acknowledged, committed or consumed
//	NAME error TEXT                         the application saw an error
//	NAME recovered abort|init               a transactional producer has aborted, or has been replaced
//	NAME failed TEXT                        the client cannot continue
//	NAME stopped
//
// The clients keep their default timeouts and retries, except for a few timeouts that expire on a busy machine, such as
// session timeouts of 10 s. Consumers set a minimum fetch size, so that dozens of them can share a small machine.
package switchtest
