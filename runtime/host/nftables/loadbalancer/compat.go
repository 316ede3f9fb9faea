package loadbalancer

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
)

// deleteStaleChains deletes the chains of an earlier release. Rules that jump to them are flushed already.
func deleteStaleChains(c *nftables.Conn, all []chain) error {
	have, err := c.ListChainsOfTableFamily(table.Family)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	for _, old := range have {
		if old.Table.Name == TableName && !slices.ContainsFunc(all, func(n chain) bool { return n.Name == old.Name }) {
			c.FlushChain(old)
			c.DelChain(old)
		}
	}
	return nil
}
