package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// measureCopies measures how fast an image passes between nodes, and what it takes to bring it to five.
func measureCopies(ctx context.Context, b *bench) {
	s := b.site(ctx)
	dir := must(os.MkdirTemp(filepath.Dir(s.manager.host.DataDir), "copies-"))
	s.copyRate(ctx, dir)
	s.importToAll(ctx, dir)
}

// largeArchive makes an archive of 500 MB that cannot be compressed further.
func largeArchive(dir string, number int) archive {
	return archiveOf(dir, number, layerSize, randomBytes, randomBytes, randomBytes, randomBytes, randomBytes)
}

// copyRate compares the transfer of an image with plain TCP through the same tunnel. The receiver also checks and stores what it gets.
func (s *site) copyRate(ctx context.Context, dir string) {
	to := s.workers["a"]
	subnet := get[v1.Node](ctx, s.manager, "a").Status.Subnet
	plain := route{s.manager.host.NetNS, v1.MeshAddress(v1.DefaultTaskNetwork, subnet).String()}
	check(serve(ctx, to.host.NetNS))
	a := archiveOf(dir, 0, 5*layerSize, randomBytes) // one layer, which is unpacked when all of it is there
	s.b.runCtl(ctx, s.manager, "image", "import", a.path)
	check(os.Remove(a.path))
	c := interleave(s.b.rounds(15, 5), func() float64 { return plain.throughputFor(time.Second) }, func() float64 {
		rate := s.copyImage(ctx, "a", a.name)
		s.b.runCtl(ctx, s.manager, "image", "rm", "--node", "a", a.name)
		return rate
	})
	s.removeImage(ctx, a)
	s.b.report.add(row{Name: "image from node to node, against plain TCP through the same tunnel", Value: c.ratio, Unit: "x", Min: 0.8, Samples: c.samples,
		Note: fmt.Sprintf("%.2f Gbit/s while bytes flow, without unpacking; %.2f plainly, and thrown away", c.value, c.plain)})
}

// copyImage makes a node fetch an image, and returns the Gbit/s between the first and the last report of its progress. The one that says that all
// content is there does not count, since it may come later than the content.
func (s *site) copyImage(ctx context.Context, node, image string) float64 {
	var first, last host.Pull
	var began, ended time.Time
	must(s.manager.Host.PullImage(client.WithNode(ctx, node), host.PullRequest{Image: image}, func(p host.Pull) error {
		switch {
		case p.Phase != host.PullFetching || p.Total == 0 || p.Done == p.Total:
		case began.IsZero():
			first, last, began, ended = p, p, time.Now(), time.Now()
		case p.Done > last.Done:
			last, ended = p, time.Now()
		}
		return nil
	}))
	return float64(last.Done-first.Done) * 8 / 1e9 / ended.Sub(began).Seconds()
}

// removeImage removes an image from all nodes, or the disk would be full after some rounds, and busy in the next ones.
func (s *site) removeImage(ctx context.Context, a archive) {
	s.b.runCtl(ctx, s.manager, "image", "rm", "--all", a.name)
}

// importToAll compares the import of an image to five nodes with that to one.
func (s *site) importToAll(ctx context.Context, dir string) {
	for _, name := range []string{"c", "d"} {
		s.workers[name] = s.b.join(ctx, s.bed, s.manager, "worker", name)
	}
	var one, all, ratios []float64
	for i := range s.b.rounds(5, 2) {
		a := largeArchive(dir, 100+2*i)
		first := s.b.runCtl(ctx, s.manager, "image", "import", a.path).took
		check(os.Remove(a.path))
		s.removeImage(ctx, a)
		a = largeArchive(dir, 101+2*i)
		each := s.b.runCtl(ctx, s.manager, "image", "import", "--all", a.path).took
		check(os.Remove(a.path))
		s.removeImage(ctx, a)
		one, all, ratios = append(one, first.Seconds()), append(all, each.Seconds()), append(ratios, each.Seconds()/first.Seconds())
	}
	s.b.report.add(row{Name: "image import --all to five nodes, against import to one", Value: median(ratios), Unit: "x", Samples: len(ratios),
		Note: fmt.Sprintf("%.1f s; %.1f s to one; all nodes share this machine's disk and processors", median(all), median(one))})
}
