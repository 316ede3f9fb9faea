package sim

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"sigs.k8s.io/yaml"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

//go:embed testdata/features.yaml
var featuresFile []byte

// feature is an entry of testdata/features.yaml, which explains the fields.
type feature struct {
	Name, Group string
	Needs, Ways []string
	Alone, Data bool

	Service, Annotations, Source json.RawMessage
	Objects                      []json.RawMessage
}

var allFeatures = sync.OnceValue(func() (all []*feature) {
	if err := yaml.UnmarshalStrict(featuresFile, &all); err != nil {
		panic(err)
	}
	return all
})

var featuresByName = sync.OnceValue(func() map[string]*feature {
	byName := map[string]*feature{}
	for _, f := range allFeatures() {
		byName[f.Name] = f
	}
	return byName
})

func featureNamed(name string) *feature {
	f := featuresByName()[name]
	if f == nil {
		panic("testdata/features.yaml lacks " + name)
	}
	return f
}

// features are those of one application.
type features []*feature

func (fs features) has(name string) bool { return slices.Contains(fs, featureNamed(name)) }

func (fs features) hasOneOf(group string) bool {
	return slices.ContainsFunc(fs, func(f *feature) bool { return f.Group == group })
}

func (fs features) hasData() bool {
	return slices.ContainsFunc(fs, func(f *feature) bool { return f.Data })
}

func (fs features) without(name string) features {
	return slices.DeleteFunc(slices.Clone(fs), func(f *feature) bool { return f.Name == name })
}

func (fs features) String() string {
	names := make([]string, len(fs))
	for i, f := range fs {
		names[i] = f.Name
	}
	return strings.Join(names, ", ")
}

// with returns the features with more of them, and with what those need. ok is false if they do not go together.
func (fs features) with(names ...string) (all features, ok bool) {
	all = slices.Clone(fs)
	for names = slices.Clone(names); len(names) > 0; names = names[1:] {
		f := featureNamed(names[0])
		if slices.Contains(all, f) {
			continue
		}
		if slices.ContainsFunc(all, func(other *feature) bool { return f.Group != "" && f.Group == other.Group }) {
			return fs, false
		}
		all, names = append(all, f), append(names, f.Needs...)
	}
	if len(all.ways()) == 0 || all.contradict() {
		return fs, false
	}
	if _, err := parseManifests((&edition{name: "a", index: 1, version: 1, features: all}).manifests()); err != nil {
		return fs, false
	}
	return all, true
}

// contradictions are features that the API accepts together, although no user can mean that.
var contradictions = [][2]string{
	{"LAN address", "replicas"}, {"LAN address", "global"}, // one address for several tasks
	{"volume", "global"}, {"share", "global"}, {"share", "replicas"}, {"volume", "replicas"}, // one writer at most
	{"volume on a node", "constraint"},
	{"cron job on the volume", "cron job on a node"}, // a bound CronJob does not follow its volume
	{"compose poller", "published ports"},
	{"namespaces of another service", "volume on a node"}, {"namespaces of another service", "constraint"},
}

func (fs features) contradict() bool {
	return slices.ContainsFunc(contradictions, func(c [2]string) bool { return fs.has(c[0]) && fs.has(c[1]) })
}

// ways returns the ways in that all of the features can be used with.
func (fs features) ways() []string {
	return slices.DeleteFunc([]string{byApply, byGit, byKiosk, byBundle}, func(way string) bool {
		return slices.ContainsFunc(fs, func(f *feature) bool { return f.Ways != nil && !slices.Contains(f.Ways, way) })
	})
}

// runsAlone reports whether two processes of one replica must never run at once.
func (fs features) runsAlone() bool {
	if fs.has("start first") {
		return false
	}
	asksForTwo := fs.has("blue-green") || fs.has("canary")
	return slices.ContainsFunc(fs, func(f *feature) bool {
		isDefaultOnly := f.Name == "API socket" && fs.has("blue-green") || f.Name == "compose poller" && asksForTwo
		return f.Alone && !isDefaultOnly
	})
}

// edition is one version of an application: its manifests, and what its processes do.
type edition struct {
	name           string
	index, version int
	features       features
	bug            bug
	renamed        bool
	moreReplicas   int

	imageArrives time.Time
	history      editionHistory
}

func (e *edition) image() string { return fmt.Sprintf("%s:%d", e.name, e.version) }

func (e *edition) service() string {
	if e.renamed {
		return e.name + renamedSuffix
	}
	return e.name
}

// baseService has short times, so that a story takes minutes instead of hours.
const baseService = `{"image": "$name:$version", "ports": [{"port": 80}], "readiness": {"tcp": {"port": 80}},
	"update": {"monitor": "1m", "progressDeadline": "3m"}}`

var quotedNumber = regexp.MustCompile(`"#(\d+)"`)

// manifests returns the documents of the application, as JSON.
func (e *edition) manifests() (docs []json.RawMessage) {
	spec, annotations := json.RawMessage(baseService), json.RawMessage(`{}`)
	for _, f := range e.features {
		spec, annotations = mergeJSON(spec, f.Service), mergeJSON(annotations, f.Annotations)
		docs = append(docs, f.Objects...)
	}
	if e.features.has("second volume") {
		docs = append(docs, secondVolume(docs)...)
	}
	if e.moreReplicas > 0 {
		spec = mergeJSON(spec, fmt.Appendf(nil, `{"replicas": %d}`, 1+e.moreReplicas))
	}
	docs = append(docs, fmt.Appendf(nil, `{"kind": "Service", "metadata": {"name": "$service", "annotations": %s}, "spec": %s}`,
		annotations, withoutNulls(spec)))
	fill := strings.NewReplacer("$name", e.name, "$service", e.service(), "$version", strconv.Itoa(e.version),
		"$index", strconv.Itoa(e.index))
	for i, doc := range docs {
		docs[i] = quotedNumber.ReplaceAll([]byte(fill.Replace(string(doc))), []byte("$1"))
	}
	return docs
}

// secondVolume returns the documents that describe an application's volume once more, for the volume of its log.
func secondVolume(docs []json.RawMessage) (more []json.RawMessage) {
	const first, second = `"kind":"Volume","metadata":{"name":"$name"}`, `"kind":"Volume","metadata":{"name":"$name-log"}`
	for _, doc := range docs {
		if bytes.Contains(doc, []byte(first)) {
			more = append(more, bytes.Replace(doc, []byte(first), []byte(second), 1))
		}
	}
	return more
}

// mergeJSON merges objects and joins lists. Otherwise b replaces a. A null stays, so that it outlasts later merges.
func mergeJSON(a, b json.RawMessage) json.RawMessage {
	var listA, listB []json.RawMessage
	var objectA, objectB map[string]json.RawMessage
	var merged []byte
	switch {
	case b == nil, string(a) == "null":
		return a
	case string(b) == "null":
		return b
	case json.Unmarshal(a, &listA) == nil && json.Unmarshal(b, &listB) == nil:
		merged, _ = json.Marshal(append(listA, listB...))
	case json.Unmarshal(a, &objectA) == nil && json.Unmarshal(b, &objectB) == nil:
		for name, value := range objectB {
			objectA[name] = mergeJSON(objectA[name], value)
		}
		merged, _ = json.Marshal(objectA)
	default:
		return b
	}
	return merged
}

// withoutNulls returns an object without the fields that features have taken away.
func withoutNulls(object json.RawMessage) []byte {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(object, &fields) // mergeJSON has written it
	maps.DeleteFunc(fields, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	object, _ = json.Marshal(fields)
	return object
}

// parseManifests merges the documents about one object, and reads them as apply does.
func parseManifests(docs []json.RawMessage) ([]meta.Object, error) {
	merged := map[string]json.RawMessage{}
	for _, doc := range docs {
		var head struct {
			Kind     string
			Metadata struct{ Name string }
		}
		if err := json.Unmarshal(doc, &head); err != nil {
			return nil, err
		}
		key := head.Kind + "/" + head.Metadata.Name
		if merged[key] == nil {
			merged[key] = json.RawMessage(`{"apiVersion": "` + meta.APIVersion + `"}`)
		}
		merged[key] = mergeJSON(merged[key], doc)
	}
	var text bytes.Buffer
	for _, key := range meta.SortedKeys(merged) {
		fmt.Fprintf(&text, "---\n%s\n", merged[key])
	}
	parsed, err := manifest.Reader{}.Parse(manifest.Text{Name: "site.yaml", Data: text.Bytes()})
	return manifest.Objects(parsed), err
}
