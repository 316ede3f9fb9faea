// Package trust has the authorities that vouch for servers, and the reasons for which a server's certificate is rejected.
// Package pki finds those, and package client explains them; neither imports the other.
package trust

import "errors"

// The reasons.
var (
	ErrWrongCluster = errors.New("it does not belong to the same cluster as the token or the keys")
	ErrNotManager   = errors.New("it is not a manager")
)
