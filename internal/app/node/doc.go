// Package node implements `causeway run`: one process that is a worker and a controller candidate of a deployment, and
// that keeps all of its state in Kafka. docs/run.md describes it for operators.
package node
