package loadbalancer

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestProxyThatCannotStartIsReported(t *testing.T) {
	proxy := IPv6Process{RunDir: filepath.Join(t.TempDir(), "file")}
	if err := os.WriteFile(proxy.RunDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var failure error
	b := &Balancer{OnIPv6: func(err error) { failure = err }}
	b.installed = map[frontend]pool{{protocol: unix.IPPROTO_TCP, port: 80}: {backends: []backend{{port: 8080}}}}
	b.PublishOnIPv6(t.Context(), proxy)
	if !errors.Is(failure, errNoProxy) {
		t.Errorf("reported %v, want %v", failure, errNoProxy)
	}
	if err := errors.Join(os.Remove(proxy.RunDir), b.CloseIPv6(t.Context(), proxy)); err != nil || failure != nil {
		t.Errorf("closing: %v, and %v is still reported", err, failure)
	}
}

func TestLowestFailureLeavesOutHeldPorts(t *testing.T) {
	all := []portFailure{{portID{Port: 22}, true, "held"}, {portID{Port: 443}, false, "b"}, {portID{Port: 80}, false, "a"}}
	if err := lowestFailure(all[:1]); err != nil {
		t.Errorf("a held port is reported twice: %v", err)
	}
	if err := lowestFailure(all); err == nil || err.Error() != "port 80: a" {
		t.Errorf("got %v, want the failure of port 80", err)
	}
}
