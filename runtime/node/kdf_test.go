package node

import "warren.io/warren/runtime/encryption/kdftest"

func init() { kdftest.UseOneRound() }
