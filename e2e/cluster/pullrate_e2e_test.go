//go:build e2e

package cluster

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestNodesShareThePullRate has two nodes download different images at the same time: together they take no more than one may.
func TestNodesShareThePullRate(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	count, at := addRegistry(c)
	r := rand.New(rand.NewPCG(2, 2))
	for _, image := range []string{"app:m", "app:a"} {
		pushChunked(t, count, image, [][]byte{noise(r, 6<<20)})
	}
	const rate = 1 << 20
	flags := []string{"--registry-mirror", "site.example=http://" + at, "--pull-rate", "1Mi"}
	m, a := c.Add("m"), c.Add("a")
	m.StartManager(flags...)
	m.AwaitNodes(v1.NodeReady, "m")
	a.Flags = flags
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	before := count.Sent("")
	for _, node := range []string{"m", "a"} {
		one := strings.NewReplacer("name: web", "name: on-"+node, "replicas: 3", "replicas: 1, placement: {constraints: [node.name == "+node+"]}", "warren.io/hello:1", "site.example/app:"+node)
		m.Apply(one.Replace(web))
	}
	m.Await("both download", func() bool { return len(count.Gets("")) > 0 && count.Sent("")-before > 4*rate })
	since, from := time.Now(), count.Sent("")
	m.AwaitTasks(2, "m", "a")
	took, sent := time.Since(since), count.Sent("")-from
	t.Logf("%d bytes in %s", sent, took)
	if most := int64(took.Seconds()*rate*1.2) + 1<<20; sent > most { // with what the sockets hold
		t.Errorf("%d bytes in %s, with a limit of 1Mi a second for both", sent, took)
	}
}
