package dial

import "errors"

// These are reasons to reject a server's certificate. Package pki finds them, and package client explains them.
var (
	ErrWrongCluster = errors.New("it does not belong to the same cluster as the token or the keys")
	ErrNotManager   = errors.New("it is not a manager")
)
