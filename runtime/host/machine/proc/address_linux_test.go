package proc

import (
	"net"
	"net/netip"
	"testing"
)

func TestOtherAddressesAreNotBlamed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for address, named := range map[string]bool{"127.0.0.2": true, "0.0.0.0": true, "127.0.0.3": false} {
		got := DescribeListenersAt("tcp", netip.MustParseAddr(address), l.Addr().(*net.TCPAddr).Port)
		if (got != "another program") != named {
			t.Errorf("%s: got %q, want a name: %t", address, got, named)
		}
	}
}
