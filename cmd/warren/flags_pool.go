package main

import (
	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/pool"
)

func volumePoolFlag() cli.Flag {
	return &cli.StringFlag{Name: "volume-pool",
		Usage: "keep volumes in an image file of this `SIZE`, like 20Gi, for fast snapshots on ext4; off: move them back"}
}

func readVolumePool(c *cli.Context) (meta.Bytes, error) {
	text := c.String("volume-pool")
	size, err := pool.ParseSize(text)
	if err != nil {
		return 0, usagef("--volume-pool %q: %w", text, err)
	}
	return size, nil
}
