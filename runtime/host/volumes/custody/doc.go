// Package custody decides what a node does with the data of a volume. It does no I/O: [Next] looks at what is wanted
// and at what is on disk, and returns one action. A real node and the simulation both carry out that action on their
// [Disk], and ask again.
//
// Data is a directory, and its state is the [Place] that it has. Each arrow is one rename or one small file:
//
//	New ────create────┐               ┌────retire, or diverged────▶ Kept
//	Empty ──reset─────┤               │
//	Kept ───adopt, ───┼───▶  Own  ────┼────replaced by a step─────▶ Snapshot
//	        restore   │    │     ▲    │
//	                  │ freeze  thaw  ├────retire or clear────────▶ removed
//	                  │    ▼     │    │
//	                  │  Own, frozen  └────recycle──┐
//	               install                          ▼
//	                  └──── Copy, sealed ◀──seal── Copy ──outdated by a failover──▶ Kept
//	                                     ─unseal─▶
//
// Tasks only get Own, and only while it is not frozen. Nothing is remembered from one [Run] to the next, so a power cut
// after any action leaves a state from which the same goal, or any later one, goes on.
//
// After a power cut, the node's view of the cluster may be older than its disk. So marks and freezes carry the turn in
// which they were written, and a view of an earlier turn removes, unseals and thaws nothing.
package custody
