// Package harness is how end-to-end tests start and stop nodes, run programs on them, read objects, and wait.
//
//	c := harness.New(t)
//	m, w := c.Add("m"), c.Add("w") // two hosts of the testbed; their nodes get the same names
//	m.StartCluster(w)              // a manager and a worker, both ready
//	w.ImportImage(m)               // the demo image
//	m.Apply(manifest)
//	task := m.AwaitTasks(1, "w")[0]
//	m.Try("delete", "node/w").Want(1, "is ready")
//	w.CutPower()
//	m.Await("the task moves", func() bool { return len(harness.TasksOn(m.ReadyTasks(), "m")) == 1 })
//
// A test needs no TestMain. When it ends, all its processes are killed. It fails if a node has crashed, and a failed
// test shows the end of each node's log.
//
// # Waiting
//
// Everything waits by [Waiter.Await], which each Cluster, Node, Process and Shell has. Its limit only guards against a
// hang: a test that reaches it ends with the state of the cluster. Tests share few processors, so a condition should
// read objects with [Items], which is one request, and start warrenctl only if its words are the subject. For the same
// reason a test imports an image only where it runs tasks, and never sleeps.
//
// # Programs
//
// A program that has ended is a [Result], and one in the background is a [Process]. [Node.Ctl] and [Node.Try] run
// warrenctl, [Node.Warren] a command of warren, and [Node.Run] anything else on a host. [Local] runs a program outside
// of all hosts. A virtual machine or a container with systemd is a [Shell].
//
// # Scenarios
//
// A step that several tests of a package share is a function that takes a *Node. A scenario with state of its own, such
// as a shop with a database, is a small type that embeds a Cluster or a Node. Faults of cables and disks are in package
// testbed, whose Host each Node embeds.
package harness
