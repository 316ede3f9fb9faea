//go:build e2e

package loadbalancer

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"

	"warren.io/warren/runtime/host/network/netif"
)

// TestCheck: this kernel has everything, missing features are named, and nothing is left behind.
func TestCheck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ns")
	inside, _, err := netif.OpenNamespace(path)
	if err != nil {
		t.Fatal(err)
	}
	inside.Close()
	t.Cleanup(func() {
		if err := netif.RemoveNamespace(path); err != nil {
			t.Error(err)
		}
	})
	err = netif.InNamespace(path, func() error {
		began := time.Now()
		if err := CheckKernel(); err != nil {
			t.Errorf("this kernel: %v", err)
		}
		t.Logf("took %s", time.Since(began))
		missing := feature{"nft_nonsense", nftables.ChainHookForward, nftables.ChainTypeFilter, masquerade()} // does not exist in any kernel
		if err := check(append(features(), missing)); err == nil || !strings.Contains(err.Error(), "lacks nft_nonsense;") {
			t.Errorf("a kernel that lacks one: %v", err)
		}
		c, err := nftables.New()
		if err != nil {
			return err
		}
		if all, err := c.ListTables(); err != nil || len(all) > 0 {
			t.Errorf("%d tables stay, %v", len(all), err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
