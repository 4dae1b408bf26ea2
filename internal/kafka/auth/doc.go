// Package auth gets the short-lived credentials that brokers accept: OAuth tokens, Amazon MSK IAM tokens, the tokens of
// Google and Azure identities, and Kerberos tickets. The service that issues a credential is called the issuer.
//
// Guarantees:
//   - All connections that use one TokenSource or Kerberos value share its credentials and its requests to the issuer.
//   - A credential is renewed by the first login after 75% of its lifetime. If the issuer fails or is slow, logins use
//     the old credential until it expires.
//   - Failures are of type *Error. They contain no secret, and no free text from a token endpoint.
//   - Key files, keytabs and assertion files are read for each renewal, so rotation needs no restart.
//
// Concurrency: a request to an issuer runs in its own goroutine, because several logins wait for it and each of them can
// be canceled. Timeouts end that goroutine. No goroutine runs at other times, so there is nothing to close.
//
// Package cluster maps the configuration to this package. Only this package imports the cloud and Kerberos libraries.
package auth
