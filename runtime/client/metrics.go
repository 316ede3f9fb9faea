package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// Scrape reads the metrics of the connected node or of one of its tasks, compressed with gzip.
func (c *Conn) Scrape(ctx context.Context, r *rpc.ScrapeRequest, take func(*rpc.ScrapeResponse) error) error {
	return receive(ctx, c, rpc.NewMetricsClient(c).Scrape, r, take)
}
