//go:build !linux

package images

func runs32Bit(string) bool { return false }
