// Package takeover decides when a worker may start or resume producing to a target partition, and with which producer
// sequence number.
//
// A takeover is the procedure that runs when a partition starts and after every failed batch. The worker queries the
// target for the last sequence number of its producer ID, and skips the source records that the target already has. It
// then sends one batch alone with acks=all. Only the response to that batch proves that the sequence number is right,
// because a query result can be stale or include unreplicated batches. ../DESIGN.md has the state diagram and the
// reasoning.
//
// Machine does no I/O, has no lock and reads no clock. The lane calls it under the lane's mutex, passes the time and a
// View of its queue, and applies the returned Decision. Only the lane changes the queue and the checkpoint.
package takeover
