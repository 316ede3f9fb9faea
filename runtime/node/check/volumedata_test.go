package check

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStaleCopyIsMentioned(t *testing.T) {
	for _, pool := range []string{"volume-pool", "volumes/pool"} {
		data := t.TempDir()
		dir := filepath.Join(data, pool, "stale-copy-20260101-000000")
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/table", make([]byte, 2<<20), 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(volumeData(data)); !strings.Contains(got, "takes 2") || !strings.Contains(got, `rm -r "`+dir) {
			t.Errorf("findings = %s, want the size and the command", got)
		}
	}
}
