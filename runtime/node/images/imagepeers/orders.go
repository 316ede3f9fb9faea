package imagepeers

import "slices"

// downloadersBefore returns the nodes that download an ordered image ahead of the asker. The one that has resolved its
// tag was the first to begin.
func (q *query) downloadersBefore() []string {
	var resolvers, others []string
	for _, n := range q.queue() {
		for _, order := range n.Status.ImageOrders {
			report := n.Status.ReportOn(order)
			isOrdered := order.Names(q.image) || report.Digest == q.image
			switch {
			case !isOrdered, report.Failed && n != q.asker:
			case order.Digest == "":
				resolvers = append(resolvers, n.Metadata.Name)
			default:
				others = append(others, n.Metadata.Name)
			}
		}
	}
	all := slices.Concat(resolvers, others)
	return all[:max(slices.Index(all, q.asker.Metadata.Name), 0)]
}
