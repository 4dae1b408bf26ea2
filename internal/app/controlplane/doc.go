// Package controlplane builds the controller of one route from the configuration, and connects its features to each other
// and to the REST API. It has only wiring and adapters. The logic is in the packages under controller, which import
// neither the configuration file, nor the API, nor the data path.
//
// [New] shows the order of construction. A feature is off only if the configuration or a nil field of [Deps] says so.
package controlplane
