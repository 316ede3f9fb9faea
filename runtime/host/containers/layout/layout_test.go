package layout

import (
	"strings"
	"testing"
)

func TestSocketsFitWhereRunIsLong(t *testing.T) {
	short, err := New("/d", "/run/warren", "0a1b2c3d")
	if err != nil || short.ShimSockets != "/run/warren/s" || short.ShortRun != "" {
		t.Errorf("%+v %v", short, err)
	}
	long, err := New("/d", "/"+strings.Repeat("long/", 20), "0a1b2c3d")
	if err != nil || len(long.ShimSockets) > maxSocketDir || long.ShortRun == "" || len(long.Socket) > 100 {
		t.Errorf("%+v %v", long, err)
	}
}
