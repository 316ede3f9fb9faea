//go:build e2e

package secrets

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/store/cachestore"
)

// twins are two secrets of the same size, each with a service that mounts it.
const twins = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: left}
spec: {stringData: {text: CANARY-left}}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: rite}
spec: {stringData: {text: CANARY-rite}}
---
apiVersion: warren.io/v1
kind: Config
metadata: {name: note}
spec: {data: {text: as it was}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: left}
spec: {image: "warren.io/hello:1", placement: {constraints: [node.role == worker]}, mounts: [{secret: left}, {config: note, path: /etc/note}]}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: rite}
spec: {image: "warren.io/hello:1", placement: {constraints: [node.role == worker]}, mounts: [{secret: rite}]}
`

// sealedText matches an encrypted text in an object of a store.
var sealedText = regexp.MustCompile(`"sealed":"([^"]+)"`)

// database returns the path of a manager's database.
func database(m *harness.Node) string {
	return filepath.Join(m.DataDir, "etcd", "member", "snap", "db")
}

// TestTampered changes the store of a manager and the cache of a worker, as an attacker or a worn card would. The damage is reported, no
// task ever gets it, and what can be recreated is.
func TestTampered(t *testing.T) {
	t.Parallel()
	c := start(t, "m", "a")
	m, a := c.Nodes[0], c.Nodes[1]
	m.Apply(c.withCanary(twins))
	c.checkBoth(m)
	c.testCacheSwapped(m, a)
	c.testCacheBitFlip(m, a)
	c.testStoreTampered(m, a)
	c.testKeyLost(m, a)
}

// checkBoth waits until both services run, and checks their files.
func (c *cluster) checkBoth(at *harness.Node) {
	c.T.Helper()
	for _, name := range []string{"left", "rite"} {
		t := awaitTasks(at, name, 1)[0]
		if name == "left" {
			c.checkFile(t, "/etc/note/text", "as it was", "0:0 0444")
		}
		c.checkFile(t, "/run/secrets/"+name+"/text", c.canary+"-"+name, "0:0 0400")
	}
}

// splitFrames returns the texts of a cache file, each of which follows its length and checksum.
func splitFrames(data []byte) (all [][]byte) {
	for len(data) > 8 {
		n := 8 + int(binary.LittleEndian.Uint32(data))
		all = append(all, data[8:n])
		data = data[n:]
	}
	return all
}

// joinFrames is the inverse of splitFrames.
func joinFrames(all [][]byte) (data []byte) {
	for _, text := range all {
		data = binary.LittleEndian.AppendUint32(data, uint32(len(text)))
		data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)))
		data = append(data, text...)
	}
	return data
}

// swapFrames exchanges two texts.
func swapFrames(data []byte, one, other string) []byte {
	return []byte(strings.NewReplacer(one, other, other, one).Replace(string(data)))
}

// testCacheSwapped gives each task the other's secret. Neither can be opened, and both are fetched again from the manager.
func (c *cluster) testCacheSwapped(m, a *harness.Node) {
	c.T.Helper()
	c.Await("the worker has both on its disk", func() bool { return strings.Count(cacheFile(a), `"sealed":"`) >= 2 })
	c.powerOff(m, a)
	all := splitFrames([]byte(cacheFile(a)))
	last := map[string]string{}
	for _, text := range all {
		var note struct {
			Objects []struct {
				Key  string
				Base struct{ Spec v1.DeliverySpec }
			}
		}
		if err := json.Unmarshal(text, &note); err != nil {
			c.T.Fatal(err)
		}
		for _, o := range note.Objects {
			if o.Base.Spec.Sealed != "" {
				last[o.Base.Spec.Source.Name] = o.Base.Spec.Sealed
			}
		}
	}
	for i := range all {
		all[i] = swapFrames(all[i], last["left"], last["rite"])
	}
	writeCache(a, joinFrames(all))
	a.Start("run")
	c.Await("what does not open is named", func() bool {
		out := a.Try("get", "tasks", "-o", "yaml").Out
		return strings.Contains(out, "open Secret/left: is damaged") && strings.Contains(out, "open Secret/rite: is damaged")
	})
	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.checkBoth(m)
}

// powerOff ends warren everywhere and all tasks of the worker, as a power cut does.
func (c *cluster) powerOff(m, a *harness.Node) {
	c.T.Helper()
	m.KillWarren()
	a.CutPower()
}

func writeCache(m *harness.Node, data []byte) {
	m.T.Helper()
	if err := os.WriteFile(filepath.Join(m.DataDir, "journal", cachestore.Name), data, 0o600); err != nil {
		m.T.Fatal(err)
	}
}

// testCacheBitFlip flips a bit of the cache. The worker reports the damage, and no task gets anything wrong.
func (c *cluster) testCacheBitFlip(m, a *harness.Node) {
	c.T.Helper()
	seed := uint64(time.Now().UnixNano())
	random := rand.New(rand.NewPCG(seed, 0))
	c.powerOff(m, a)
	data := []byte(cacheFile(a))
	bit := random.IntN(len(data) * 8)
	c.T.Logf("seed %d: bit %d of %d", seed, bit, len(data)*8)
	data[bit/8] ^= 1 << (bit % 8)
	writeCache(a, data)
	was := strings.Count(a.Log(), "journal is damaged")
	a.Start("run")
	c.Await("the damage is named", func() bool { return strings.Count(a.Log(), "journal is damaged") > was })
	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.checkBoth(m)
}

// testStoreTampered changes what is encrypted for the cluster and for the node in the manager's database. Tasks keep what they have,
// deliveries are recreated, and users are told which values to write again.
func (c *cluster) testStoreTampered(m, a *harness.Node) {
	c.T.Helper()
	c.powerOff(m, a)
	data, err := os.ReadFile(database(m))
	if err != nil {
		c.T.Fatal(err)
	}
	left, rite, note := findSealed(data, "Secret", "left"), findSealed(data, "Secret", "rite"), findSealed(data, "Delivery", "note")
	if left == "" || rite == "" || note == "" {
		c.T.Fatalf("not all is found in the database: %d %d %d", len(left), len(rite), len(note))
	}
	flipped := []byte(note)
	flipped[len(flipped)/2] ^= 1
	if err := os.WriteFile(database(m), bytes.ReplaceAll(swapFrames(data, left, rite), []byte(note), flipped), 0o600); err != nil {
		c.T.Fatal(err)
	}
	m.Start("run")
	a.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.Await("what was changed is named", func() bool {
		out := m.Try("get", "events", "-o", "yaml").Out
		for _, want := range []string{"the delivered copy of Config/note was damaged", "name: left", "name: rite", "cannot be read: is damaged"} {
			if !strings.Contains(out, want) {
				return false
			}
		}
		return true
	})
	c.checkBoth(m)
	before := awaitTasks(m, "left", 1)
	m.Apply(c.withCanary(twins))
	awaitReplaced(m, before)
	c.checkBoth(m)
}

// findSealed returns the encrypted text of an object in a database; a Delivery is found by the name of its source.
func findSealed(data []byte, kind, name string) string {
	for part := range bytes.SplitSeq(data, []byte(`{"apiVersion":"warren.io/v1","kind":`)) {
		found := sealedText.FindSubmatch(part)
		if bytes.HasPrefix(part, []byte(`"`+kind+`"`)) && found != nil && bytes.Contains(part[:bytes.Index(part, found[0])], []byte(`"name":"`+name+`"`)) {
			return string(found[1])
		}
	}
	return ""
}

// testKeyLost damages a worker's key. It reports that it cannot open its secrets, and gets all of them again for a new key.
func (c *cluster) testKeyLost(m, a *harness.Node) {
	c.T.Helper()
	c.powerOff(m, a)
	if err := os.WriteFile(filepath.Join(a.DataDir, "keys", "secrets.key"), make([]byte, 45), 0o600); err != nil {
		c.T.Fatal(err)
	}
	a.Start("run")
	a.AwaitOutput("open Secret/left: it is sealed for another key; the managers will deliver it again", "get", "tasks", "-o", "yaml")
	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.checkBoth(m)
}
