//go:build !linux

package processor

func runs32Bit(string) bool { return false }
