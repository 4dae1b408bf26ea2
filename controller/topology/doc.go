// Package topology relates one direction of a route to its clusters and to the rest of the deployment.
//
//   - [Neighbors] finds out how the other routes use the same clusters and topics.
//   - [Opposite] checks, starts and removes the opposite direction for a failback.
//   - [Rebinder] makes a direction accept a cluster that was replaced.
//
// One process normally leads all routes, so the package reads the other routes from memory. The term of each route starts
// separately, and a route may restart at any time. The package therefore looks up a route again for each call.
package topology
