package compose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"go.yaml.in/yaml/v4"
	"golang.org/x/tools/txtar"
)

// unprobed has the keys that testdata/keys.txtar lacks, by the reason. Each stands for all below it, too.
// Those of services are written without "services.*.".
var unprobed = map[string]string{
	"Warren refuses them": `jobs models provider use_api_socket volumes_from pre_start post_start volumes.image volumes.volume.subpath
		pre_stop.environment pre_stop.privileged pre_stop.user pre_stop.working_dir
		secrets.*.driver secrets.*.driver_opts secrets.*.template_driver configs.*.template_driver`,
	"they act before there is a container": "build develop",
	"Docker needs a swarm or Windows": `secrets.*.external configs.*.external credential_spec
		deploy.resources.reservations.generic_resources`,
	"they need a GPU": "gpus deploy.resources.reservations.devices",
	"Warren warns that it ignores them, and Docker needs a certain disk or kernel": "blkio_config cpu_rt_period cpu_rt_runtime",
	"Docker needs a certain disk": "storage_opt",
	"Warren warns that it ignores it, and the container would leave the testbed": "cgroup_parent",
	"Warren warns that it ignores them, and the test's Docker is too old":        "umask networks.*.interface_name networks.*.use_service_name_alias",
	"the test's Docker fails where root lacks a capability, as in CI":            "privileged",
	"the parser turns them into name": `networks.*.external.name
		volumes.*.external.name`,
}

// keySet has paths such as networks.*.aliases. Those with a plain value are there as "network_mode: host", too.
type keySet map[string]bool

func (k keySet) has(key string) bool { return k[key] }

// schemaNode is a part of a JSON schema.
type schemaNode struct {
	Ref                           string                `json:"$ref"`
	Defs                          map[string]schemaNode `json:"$defs"`
	Properties, PatternProperties map[string]schemaNode
	OneOf, AllOf, AnyOf           []schemaNode
	Items                         *schemaNode
}

// specifiedKeys returns the keys of the specification, each with a leading dot.
func specifiedKeys(t *testing.T) keySet {
	var root schemaNode
	if err := json.Unmarshal([]byte(schema.Schema), &root); err != nil {
		t.Fatal(err)
	}
	all := keySet{}
	var walk func(n schemaNode, at string)
	walk = func(n schemaNode, at string) {
		if n.Ref != "" {
			walk(root.Defs[path.Base(n.Ref)], at)
		}
		if n.Items != nil {
			walk(*n.Items, at)
		}
		for _, form := range slices.Concat(n.OneOf, n.AllOf, n.AnyOf) {
			walk(form, at)
		}
		for name, below := range n.Properties {
			all[at+"."+name] = true
			walk(below, at+"."+name)
		}
		for _, below := range n.PatternProperties {
			walk(below, at+".*")
		}
	}
	walk(root, "")
	return all
}

// collect adds the keys of a part of a Compose file.
func (k keySet) collect(value any, at string, specified keySet) {
	k[at] = true
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			k.collect(item, at, specified)
		}
	case map[string]any:
		for name, below := range value {
			if !specified[at+"."+name] {
				name = "*"
			}
			k.collect(below, at+"."+name, specified)
		}
	default:
		k[at+": "+cmp.Or(fmt.Sprint(value), `""`)] = true
	}
}

func probedFiles(t *testing.T) (all []map[string]any) {
	archive, err := txtar.ParseFile("testdata/keys.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range archive.Files {
		if path.Base(f.Name) == "compose.yaml" {
			var file map[string]any
			if err := yaml.Unmarshal(f.Data, &file); err != nil {
				t.Fatal(err)
			}
			all = append(all, file)
		}
	}
	return all
}

func shortKey(key string) string {
	return strings.TrimPrefix(strings.TrimPrefix(key, ".services.*"), ".")
}

// keysOfServices returns the keys that each probed service has. It has "driver: macvlan" if one of its networks does.
func keysOfServices(t *testing.T) map[string]keySet {
	all, specified := map[string]keySet{}, specifiedKeys(t)
	for _, file := range probedFiles(t) {
		declared, _ := file["networks"].(map[string]any)
		for name, service := range file["services"].(map[string]any) {
			keys := keySet{}
			keys.collect(service, ".services.*", specified)
			joined, _ := service.(map[string]any)["networks"].(map[string]any)
			for network := range joined {
				keys.collect(declared[network], ".networks.*", specified)
			}
			all[name] = keySet{}
			for key := range keys {
				all[name][shortKey(strings.TrimPrefix(key, ".networks.*"))] = true
			}
		}
	}
	return all
}

// TestEveryKeyIsProbed fails when the specification gets a key that TestProbe does not know.
func TestEveryKeyIsProbed(t *testing.T) {
	specified, probed, needed := specifiedKeys(t), keySet{}, keySet{}
	for _, file := range probedFiles(t) {
		probed.collect(file, "", specified)
	}
	exempt := strings.Fields(strings.Join(slices.Collect(maps.Values(unprobed)), " "))
	for key := range specified {
		if probed[key] {
			continue
		}
		isAbove := func(other string) bool { return strings.HasPrefix(shortKey(key)+".", other+".") }
		i := slices.IndexFunc(exempt, isAbove)
		if i < 0 {
			t.Errorf("testdata/keys.txtar lacks %s", key[1:])
			continue
		}
		needed[exempt[i]] = true
	}
	for _, key := range slices.DeleteFunc(exempt, needed.has) {
		t.Errorf("%s is probed or no key; remove it from unprobed", key)
	}
}

func TestListNamesProbedKeys(t *testing.T) {
	probed := keySet{}
	for _, keys := range keysOfServices(t) {
		maps.Copy(probed, keys)
	}
	for _, e := range readList(t) {
		for _, key := range e.keys {
			if !probed[key] {
				t.Errorf("%s lists %s under %s, which no probed service has", listFile, e.fact, key)
			}
		}
	}
}
