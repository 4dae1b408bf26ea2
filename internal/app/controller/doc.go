// Package controller wires a controller process together: leader election, Kafka clients, worker polling and the API.
package controller
