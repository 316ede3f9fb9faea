package node

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckSuccessor(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken, missing := l.Addr().String(), filepath.Join(t.TempDir(), "missing")
	for want, next := range map[string]Config{
		"--data-dir":        {DataDir: missing},
		"--node-name":       {NodeName: "other"},
		"--listen":          {Listen: taken},
		"--metrics-listen":  {MetricsListen: taken},
		"on loopback":       {MetricsListen: "192.0.2.1:9100"},
		"--unlock-key-file": {UnlockKeyFile: missing},
	} {
		if err := checkSuccessor(t.Context(), Config{}, next); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("error = %v, want one with %q", err, want)
		}
	}
	_, port, _ := net.SplitHostPort(taken)
	if err := checkSuccessor(t.Context(), Config{Listen: ":" + port}, Config{Listen: taken}); err != nil {
		t.Errorf("the node's own port: %v", err)
	}
}
