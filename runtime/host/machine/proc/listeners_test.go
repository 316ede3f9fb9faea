package proc

import (
	"net"
	"os"
	"strings"
	"testing"
)

func TestDescribe(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		t.Fatal(err)
	}
	stream, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	want := "another program (" + strings.TrimSpace(string(name)) + ")"
	ports := map[string]int{"tcp": stream.Addr().(*net.TCPAddr).Port, "udp": packets.LocalAddr().(*net.UDPAddr).Port}
	for protocol, port := range ports {
		if got := DescribeListeners(protocol, port); got != want {
			t.Errorf("%s port %d: got %q, want %q", protocol, port, got, want)
		}
	}
	if got := DescribeListeners("tcp", 1<<16); got != "another program" {
		t.Errorf("a port without a socket: got %q, want no name", got)
	}
	if got := printable("a\x1b[2J\xff"); got != "a?[2J?" {
		t.Errorf("printable = %q, want a?[2J?", got)
	}
}
