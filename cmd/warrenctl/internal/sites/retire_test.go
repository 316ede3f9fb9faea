package sites

import (
	"encoding/json"
	"flag"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/relay"
)

func TestStrandedHintNamesATokenOnlyIfItHelps(t *testing.T) {
	for refusal, helps := range map[string]bool{"": true, "its image is too old": false} {
		var r retirement
		why := r.strands(&rpc.RetiringBox{Token: "image", TokenRefusal: refusal}, false)
		if hint := r.strandedHint(); strings.Contains(hint, tokenFlag) != helps || !strings.Contains(why, refusal) {
			t.Errorf("%s; try: %s", why, hint)
		}
	}
}

func TestReturnedBoxStopsARetirement(t *testing.T) {
	var site relay.Site
	const listed = `{"name": "shop", "returnedBoxes": [{"node": "old", "volumes": [{"name": "sales"}]}]}`
	if err := json.Unmarshal([]byte(listed), &site); err != nil {
		t.Fatal(err)
	}
	for given, stops := range map[string]bool{"force": true, "yes-lose-volumes": false} {
		var said strings.Builder
		var flags flag.FlagSet
		flags.Bool("yes", true, "")
		flags.Bool(given, true, "")
		r := retirement{
			office: &office{Program: &ctl.Program{Err: &said}}, c: cli.NewContext(nil, &flags, nil),
			live: []relaylogin.RetiringBox{{Node: "n1"}},
		}
		if err := r.agree(t.Context(), stake{losses: describeReturnedBoxes(site)}); (err != nil) != stops {
			t.Errorf("--%s: %v", given, err)
		}
		for _, want := range []string{"keeps its secrets", "volume sales", "site replace shop --dismiss"} {
			if !strings.Contains(said.String(), want) {
				t.Errorf("--%s: the plan lacks %q:\n%s", given, want, said.String())
			}
		}
	}
}
