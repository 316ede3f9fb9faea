package sets

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file plans which nodes download the images of a revision before it is applied, and sums up their reports.

// downloadPlan is the state of the downloads for a revision.
type downloadPlan struct {
	// Orders are those that the nodes should have, by node.
	Orders map[string][]v1.ImageOrder
	// Failure says which image cannot be had, and Delay what a download waits for.
	Failure, Delay string

	tx         *control.Tx
	set, round string
	awaited    map[string]v1.ImageReport // of the slowest node, by image
	sizes      map[string]meta.Bytes     // by image
	silent     string                    // a node that has not answered an order
}

// newDownloadPlan plans for the services, jobs and CronJobs that a revision changes. With another round, all nodes answer anew.
func newDownloadPlan(tx *control.Tx, set, round string, workloads []meta.Object) *downloadPlan {
	p := &downloadPlan{
		Orders: map[string][]v1.ImageOrder{}, tx: tx, set: set, round: round,
		awaited: map[string]v1.ImageReport{}, sizes: map[string]meta.Bytes{},
	}
	for _, o := range workloads {
		d := demandOf(tx, o)
		for _, image := range imagesOf(tx, o) {
			p.add(image, d)
		}
	}
	if p.Delay == "" && p.silent != "" {
		p.Delay = "waits for node " + p.silent
	}
	return p
}

// add orders an image. As with tasks, one node resolves its tag, and the others get the digest from there.
func (p *downloadPlan) add(image v1.ImageOrder, d demand) {
	served, isResolving, failure := 0, false, ""
	for _, n := range d.nodes {
		switch {
		case served == d.count:
			continue
		case n.Status.Version == "": // it has not reported yet, so its tasks pull for themselves
			served++
			continue
		case isDownloadOff(n):
			p.keep(n, image)
			continue
		case isResolving:
			p.keep(n, image)
			served++
			continue
		}
		report := p.order(n, image)
		if report.Failed {
			failure = cmp.Or(failure, describeFailure(n, image, report))
			if d.isBound && !report.OtherPlatform {
				p.Failure = cmp.Or(p.Failure, describeFailure(n, image, report))
			}
			continue
		}
		served++
		p.await(n, image.Image, report)
		image.Digest = cmp.Or(image.Digest, report.Digest)
		isResolving = image.Digest == ""
	}
	if served == 0 {
		p.Failure = cmp.Or(p.Failure, failure)
	}
}

func describeFailure(n *v1.Node, image v1.ImageOrder, report v1.ImageReport) string {
	return fmt.Sprintf("node %s cannot download %s: %s", n.Metadata.Name, image.Image, report.Message)
}

// order gives a node an order, and returns its answer so far.
func (p *downloadPlan) order(n *v1.Node, order v1.ImageOrder) v1.ImageReport {
	order.Set = p.set
	sum := sha256.Sum256(fmt.Appendln(nil, p.round, order))
	order.ID = hex.EncodeToString(sum[:6])
	p.give(n, order)
	report := n.Status.ReportOn(order)
	if report.ID == "" && order.Platform == "" && slices.Contains(n.Status.Images, order.Digest) { // the list tells no variants apart
		return v1.ImageReport{Digest: order.Digest, Percent: 100}
	}
	return report
}

// keep leaves a node its earlier orders for an image, so that what it has downloaded is not collected.
func (p *downloadPlan) keep(n *v1.Node, image v1.ImageOrder) {
	for _, order := range n.Status.ImageOrders {
		if order.Set == p.set && order.Image == image.Image {
			p.give(n, order)
		}
	}
}

func (p *downloadPlan) give(n *v1.Node, order v1.ImageOrder) {
	if name := n.Metadata.Name; !slices.Contains(p.Orders[name], order) {
		p.Orders[name] = append(p.Orders[name], order)
	}
}

func (p *downloadPlan) await(n *v1.Node, image string, report v1.ImageReport) {
	p.sizes[image] = max(p.sizes[image], report.Size)
	if slowest, ok := p.awaited[image]; !ok || report.Percent < slowest.Percent {
		p.awaited[image] = report
	}
	if report == (v1.ImageReport{}) {
		p.silent = cmp.Or(p.silent, n.Metadata.Name)
	}
	if report.Message != "" {
		p.Delay = cmp.Or(p.Delay, "node "+n.Metadata.Name+": "+report.Message)
	}
}

// Done reports whether no download is under way. Some may have failed.
func (p *downloadPlan) Done() bool {
	for _, report := range p.awaited {
		if !report.Done() {
			return false
		}
	}
	return true
}

// Percent returns the progress of a plan that is not done, in steps of 10. Images count by their sizes.
func (p *downloadPlan) Percent() int {
	var done, total meta.Bytes
	for image, report := range p.awaited {
		done += p.sizes[image] * meta.Bytes(report.Percent)
		total += p.sizes[image]
	}
	return min(int(done/max(total, 1)), 90) / 10 * 10
}

// writeDownloads replaces the orders of a set on all nodes. What the commit has no room for follows in the run that it triggers.
func writeDownloads(tx *control.Tx, set string, orders map[string][]v1.ImageOrder) {
	const reserved = 8 // for the set and its events
	for _, n := range control.List[v1.Node](tx) {
		all := slices.DeleteFunc(slices.Clone(n.Status.ImageOrders), func(o v1.ImageOrder) bool { return o.Set == set })
		all = slices.Concat(all, orders[n.Metadata.Name])
		slices.SortFunc(all, func(a, b v1.ImageOrder) int { return cmp.Compare(a.ID, b.ID) })
		if !slices.Equal(all, n.Status.ImageOrders) && tx.Room() > reserved {
			control.Modify(tx, n, func(n *v1.Node) { n.Status.ImageOrders = all })
		}
	}
}

// setsOfDownload returns the sets that have orders on a node, even if they are deleted.
func setsOfDownload(_, node *v1.Node) (sets []string) {
	if node == nil {
		return nil
	}
	for _, order := range node.Status.ImageOrders {
		sets = append(sets, order.Set)
	}
	return sets
}
