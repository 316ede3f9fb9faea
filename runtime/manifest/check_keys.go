package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// keyUse is a key of a Secret or Config that an object cannot do without.
type keyUse struct {
	source meta.Key
	key    string
	// substitute, if not empty, is another key that will do.
	substitute string
	// place is for messages, like: the variable PASSWORD.
	place       string
	blocksTasks bool
}

// keyUsers are the kinds for which keyUsesOf returns something.
var keyUsers = []*meta.Kind{v1.ServiceKind, v1.JobKind, v1.CronJobKind, v1.IngressKind, v1.VolumeKind, v1.BackupTargetKind, v1.NotificationKind}

func keyUsesOf(o meta.Object) (uses []keyUse) {
	need := func(place, secret, key, substitute string) {
		if secret != "" && key != "" {
			source := meta.Key{Kind: v1.SecretKind.Name, Name: secret}
			uses = append(uses, keyUse{source: source, key: key, substitute: substitute, place: place})
		}
	}
	switch o := o.(type) {
	case *v1.Service, *v1.Job, *v1.CronJob:
		template := v1.TemplateOf(o)
		for _, u := range template.SourceUses() {
			if u.Key != "" && !u.Optional {
				uses = append(uses, keyUse{source: u.From, key: u.Key, place: u.Place, blocksTasks: wantsTasks(o)})
			}
		}
		for _, key := range []string{"registry", "username", "password"} {
			need("imageCredentials", template.ImageCredentials, key, ".dockerconfigjson")
		}
	case *v1.Ingress:
		for _, r := range o.Spec.Rules {
			if a := r.BasicAuth; a != nil {
				need("basicAuth", a.Secret, a.FileKey(), "")
			}
		}
		for _, t := range o.Spec.TLS {
			need("TLS", t.Secret, v1.TLSCert, "")
			need("TLS", t.Secret, v1.TLSKey, "")
		}
	case *v1.Volume:
		need("the backup", o.Spec.Backup.Passphrase.Secret, o.Spec.Backup.Passphrase.Key, "")
		need("the login", o.Spec.Credentials, "username", "")
		need("the login", o.Spec.Credentials, "password", "")
	case *v1.BackupTarget:
		need("the backup", o.Spec.Passphrase.Secret, o.Spec.Passphrase.Key, "")
		switch scheme, _, _ := strings.Cut(o.Spec.URL, ":"); scheme {
		case "s3":
			need("the login", o.Spec.Credentials, "accessKeyID", "")
			need("the login", o.Spec.Credentials, "secretAccessKey", "")
		case "sftp":
			need("the login", o.Spec.Credentials, "known_hosts", "")
			need("the login", o.Spec.Credentials, "ssh-privatekey", "password")
		}
	case *v1.Notification:
		if o.Spec.URL == "" {
			need("a notification without spec.url", o.Spec.Secret, "url", "")
		}
	}
	return uses
}

// wantsTasks is false for a workload that is turned off.
func wantsTasks(o meta.Object) bool {
	switch o := o.(type) {
	case *v1.Service:
		return o.Spec.Replicas == nil || *o.Spec.Replicas > 0
	case *v1.Job:
		return !o.Spec.Suspend
	case *v1.CronJob:
		return !o.Spec.Suspend
	}
	return false
}

// keysOf returns the sorted keys of a Secret or Config, as it is stored or written.
func keysOf(o meta.Object) (keys []string) {
	switch o := o.(type) {
	case *v1.Config:
		keys = slices.Concat(meta.SortedKeys(o.Spec.Data), meta.SortedKeys(o.Spec.BinaryData))
	case *v1.Secret:
		keys = slices.Concat(meta.SortedKeys(o.Spec.StringData.Values), meta.SortedKeys(o.Spec.Data.Values))
		for _, k := range o.Spec.Keys {
			keys = append(keys, k.Name)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func dropsKey(s Step) bool {
	kept := keysOf(s.To)
	return s.To != nil && slices.ContainsFunc(keysOf(s.From), func(key string) bool { return !slices.Contains(kept, key) })
}

// missingKeys finds the keys that objects need and lack after the plan. It is a mistake, and no finding, if the
// documents contradict themselves so that tasks cannot start. So is the loss of a Secret's value that is in use, which
// nobody can read back.
func (c *checker) missingKeys(docs []Document) {
	users := c.planned()
	if slices.ContainsFunc(c.steps, dropsKey) {
		users = append(users, c.unplanned(keyUsers...)...)
	}
	for _, o := range users {
		if job, ok := o.(*v1.Job); ok && v1.JobResult(job).Type != "" {
			continue
		}
		earlier := keyUsesOf(c.byKey[o.Key()].From)
		for _, use := range keyUsesOf(o) {
			isNew := c.plans(o.Key()) && !slices.Contains(earlier, use)
			if isNew || c.plans(use.source) {
				c.checkKey(o.Key(), use, docs)
			}
		}
	}
}

func (c *checker) checkKey(user meta.Key, use keyUse, docs []Document) {
	kind, _ := kinds.ByName(use.source.Kind)
	source := c.after(kind, use.source.Name)
	keys := keysOf(source)
	if source == nil || slices.Contains(keys, use.key) || slices.Contains(keys, use.substitute) {
		return
	}
	wanted := strings.TrimSuffix(use.key+" or "+use.substitute, " or ")
	reason := fmt.Sprintf("%s has no key %s, which %s needs; its keys: %s",
		refName(use.source), wanted, use.place, cmp.Or(strings.Join(keys, ", "), "none"))
	c.checkLostValue(user, use, docs)
	i := slices.IndexFunc(docs, func(d Document) bool { return d.Object.Key() == user })
	if i < 0 {
		c.addAbout(KeyMissing, user, "%s", reason)
		return
	}
	p := Problem{File: docs[i].File, Line: docs[i].lineOfKey(use.source.Name, use.key), Object: user.String()}
	p.Reason = reason
	isEmpty := len(keys) == 0 // somebody fills it later
	if use.blocksTasks && c.plans(use.source) && !isEmpty {
		c.mistakes.add(p)
	} else {
		c.add(KeyMissing, user, "%s", p)
	}
}

// checkLostValue takes a key that is missing after the plan. It is a mistake if a document drops it from a Secret.
func (c *checker) checkLostValue(user meta.Key, use keyUse, docs []Document) {
	i := slices.IndexFunc(docs, func(d Document) bool { return d.Object.Key() == use.source })
	isStored := use.source.Kind == v1.SecretKind.Name && slices.Contains(keysOf(c.byKey[use.source].From), use.key)
	if i < 0 || !isStored {
		return
	}
	p := Problem{File: docs[i].File, Object: use.source.String()}
	if p.File == "" { // it comes from flags
		p.File, p.Object = p.Object, ""
	}
	p.Reason = fmt.Sprintf("would lose the key %s, which %s needs for %s; write it again, or change only the other keys with warrenctl patch",
		use.key, refName(user), use.place)
	c.mistakes.add(p)
}
