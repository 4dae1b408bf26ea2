// Package slab manages the memory that holds record batches: pooled, reference-counted buffers that are charged to a
// shared budget.
//
// A buffer is not reused before its last reference is released. Budget.Reserve exceeds the budget only for a single
// reservation that is larger than the whole budget. Budget.Force, Pool.Get and Copy never wait, and can exceed it.
//
// All types are safe for concurrent use. The package starts no goroutines and knows nothing about Kafka.
package slab
