// Package assign decides which worker mirrors which partition.
//
// It guarantees the following:
//   - The result depends only on the input, and not on the order of the input.
//   - A partition with a usable owner moves only to improve the balance, unless it is stuck or pinned to another
//     worker.
//   - Without weights, every worker ends within one partition of its fair share, with the fewest possible moves. With
//     weights, every worker ends within a threshold, as far as the sizes of the partitions allow.
//   - A pinned partition stays on its worker while that worker is usable.
//   - A silent (unresponsive) worker neither gains nor loses partitions, as long as another worker responds.
//   - Every partition is assigned if at least one worker is usable.
//   - A partition whose load is unknown counts as the mean of the measured partitions.
//   - Routes that share workers (Options.Others) balance their total load. If they decide in turns and the loads do not
//     change, they reach an assignment in which no route moves a partition.
//
// The package is pure: it uses no I/O, clock, goroutines or logging. It imports only the standard library and package
// route.
package assign
