package loadbalancer

import (
	"testing"

	"golang.org/x/sys/unix"
)

// A program that has a port at all addresses keeps it at one that the machine does not have yet.
func TestPortInUseAtALaterAddress(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0) // it does not listen, so nobody can connect
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, &unix.SockaddrInet4{}); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	if f := (frontend{[4]byte{203, 0, 113, 9}, unix.IPPROTO_TCP, uint16(bound.(*unix.SockaddrInet4).Port)}); !f.inUse(nil) {
		t.Errorf("%v is taken for free", f)
	}
}
