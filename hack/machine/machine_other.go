//go:build !linux

package machine

import "errors"

func tryNode() error { return errors.New("this system is not Linux") }
