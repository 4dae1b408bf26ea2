// Package certtest creates certificates and keys in every format that a Kafka client accepts: PEM, JKS and PKCS12.
package certtest
