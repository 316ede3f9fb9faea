package sitebackups

import "warren.io/warren/runtime/internal/kdf/kdftest"

func init() { kdftest.UseOneRound() }
