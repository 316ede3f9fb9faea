package warrenctl

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/server"
)

// someReports are those of a node whose disk is gone.
func someReports(_ context.Context, emit func(rpc.Report) error) error {
	return errors.Join(
		emit(rpc.Report{Name: "log.txt", Data: []byte("level=INFO msg=\"node is up\" mirror=https://me:pass@mirror.example.org\n")}),
		emit(rpc.Report{Name: "disk.txt", Err: "disk is\n gone"}),
		emit(rpc.Report{Name: "../../escape.txt", Data: []byte("x")}))
}

// Without a name it lies where one is, called after node and time; what a node cannot tell costs only its parts.
func TestBundleOfANodeThatTellsLittle(t *testing.T) {
	n := newLive(t, nil)
	t.Chdir(t.TempDir())
	o := say(t.Context(), "unix://"+filepath.Join(n.dir, server.SocketName), "debug", "bundle")
	if o.code != ctl.CodeOK || !strings.HasPrefix(o.out, "warren-debug-") || !strings.HasSuffix(o.out, "-20261101T120000Z.tar.gz\n") {
		t.Fatalf("%+v", o)
	}
	_, texts := ctltest.ArchiveContents(t, strings.TrimSpace(o.out))
	for name, text := range texts {
		if strings.HasSuffix(name, "/errors.txt") && strings.Contains(text, "node: ") && strings.Contains(text, "graph.txt: ") {
			return
		}
	}
	t.Errorf("%v", texts)
}
