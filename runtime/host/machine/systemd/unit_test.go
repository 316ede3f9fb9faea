package systemd

import (
	"slices"
	"testing"
)

func TestLiteral(t *testing.T) {
	command := []string{"/opt/$x/warren", "stop", "--data-dir", "/srv/$HOME/${a}"}
	want := []string{"/opt/$x/warren", "stop", "--data-dir", "/srv/$$HOME/$${a}"}
	if got := escapeArgs(command); !slices.Equal(got, want) || command[3] != "/srv/$HOME/${a}" {
		t.Errorf("%q", got)
	}
}
