//go:build e2e

package node

import "testing"

// Secrets stay the same when the commit at which the sealing is cut off was done, and only its answer is lost. This needs no real node, but
// derives keys for many seconds.
func TestSealedAnewWithLostAnswers(t *testing.T) { testSealedAnew(t, true) }
