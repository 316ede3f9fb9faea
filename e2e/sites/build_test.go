//go:build e2e

package sites

import (
	"testing"

	"warren.io/warren/e2e/buildapp"
)

func TestBuildThroughTheRelay(t *testing.T) {
	t.Parallel()
	o, app := newOffice(t), buildapp.New(t)
	o.shop("north")[0].Start("run", "--node-name", "n1", "--relay-token", o.anna.token("site", "add", "north"))
	o.shop("south")[0].Start("run", "--node-name", "n1", "--relay-token", o.anna.token("site", "add", "south"))
	o.anna.AwaitSaying(`( Healthy .*\n.*){2}`, "site", "ls")
	anna := laptop{app.On(o.anna.Node, "WARREN_BUILDER=buildah")}
	app.Describe("build: ., deploy: {update_config: {monitor: 1s}}")
	anna.at("north").Ctl("compose", "-f", app.File(), "up", "-d", "--build")
	app.Check(anna.at("north").Node, 1)

	app.Edit(2)
	anna.prints(`north.* sent (\d+|[\d.]{1,4}Ki)\n`, "site", "each", "all", "--", "apply", "-f", app.File(), "--build", "--wait")
	app.Check(anna.at("north").Node, 2)
	app.Check(anna.at("south").Node, 2)
}
