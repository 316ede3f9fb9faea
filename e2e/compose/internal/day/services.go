package day

import "slices"

func (g *generator) addService() {
	s := Service{Name: string(rune('a' + g.services)), StopCode: pick(g, 0, 143), IsBuilt: g.oneIn(6)}
	g.services++
	if g.oneIn(4) {
		s.Script = pick(g, "exit 0", "exit 0", Fails)
	} else {
		s.Listens, s.HasCheck = g.oneIn(2), g.oneIn(5)
	}
	s.Restart = g.restartPolicy(s)
	if s.Name == "a" && s.Script == "" && g.oneIn(4) {
		s.IsBuilt, s.neverChanges = false, true
		g.project.Services = append(g.project.Services, s)
		return
	}
	if len(g.project.Services) > 0 && g.oneIn(4) {
		s.Profile = profile
	}
	for _, other := range g.project.Services {
		// When a dependency fails, Compose gives up the other starts wherever they are.
		if other.Profile == "" && other.Script != Fails && g.oneIn(3) {
			restarts := other.neverChanges || s.Script != "" && other.Script == ""
			s.DependsOn = append(s.DependsOn, Dependency{other.Name, conditionFor(other), restarts})
		}
	}
	if code := (Mount{Source: ".", Target: "/app"}); s.IsBuilt && !g.oneIn(3) && !g.changesKind(code) {
		s.Mounts = []Mount{code, {Target: "/app/deps"}}[:1+g.IntN(2)]
	}
	for range g.IntN(4) {
		g.addMount(&s)
	}
	g.project.Services = append(g.project.Services, s)
}

const started = "service_started"

func conditionFor(s Service) string {
	switch {
	case s.Script != "":
		return "service_completed_successfully"
	case s.HasCheck:
		return "service_healthy"
	}
	return started
}

// restartPolicy returns one under which the service comes to rest.
func (g *generator) restartPolicy(s Service) string {
	if s.Script != "" {
		return pick(g, "", "", "no", "on-failure:2")
	}
	return pick(g, "", "", "no", "always", "unless-stopped", "on-failure", "on-failure:5")
}

// addMount adds a mount, unless the service could not start with the one that it draws.
func (g *generator) addMount(s *Service) {
	m := Mount{Target: pick(g, "/srv", "/srv", "/srv/inner", "/etc/app", "/var/data"), ReadOnly: g.oneIn(3)}
	switch g.IntN(10) {
	case 0:
		m.ReadOnly = false // an anonymous volume
	case 1, 2:
		m.Source, m.Target = "data", "/var/data" // elsewhere, its files would depend on who starts first
	case 3:
		m.Source, m.Target = pick(g, "./app.conf", "./app.conf", "./certs/tls.conf"), "/etc/app.conf"
	default:
		m.Source = pick(g, "./site", "./site", "./site", "./site/sub", "./certs", "./missing")
	}
	if mounts := append(slices.Clone(s.Mounts), m); canStart(mounts) && !g.changesKind(m) && !g.reusesTarget(*s, m) {
		s.Mounts = mounts
	}
}

// canStart reports whether the targets differ, and none would have to be made in a read-only mount.
func canStart(mounts []Mount) bool {
	for i, outer := range mounts {
		for j, inner := range mounts {
			isNested := i != j && isWithin(inner.Target, outer.Target)
			if isNested && (outer.ReadOnly || inner.Target == outer.Target) {
				return false
			}
		}
	}
	return true
}
