// Package slab manages the memory that holds record batches: pooled, reference-counted buffers that are charged to a
// budget. The budgets of several routes can share a Limit, in which each has a guaranteed minimum.
//
// A buffer is not reused before its last reference is released. Budget.Reserve and Budget.ReserveUpTo exceed the budget
// by at most one reservation. Budget.Force, Pool.Get and Copy never wait, and can exceed it.
//
// All types are safe for concurrent use. The package starts no goroutines and knows nothing about Kafka.
package slab
