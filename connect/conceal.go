// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A Concealer is a [Transform] that masks or removes fields. The worker hides those fields in dead letters and error
// messages too.
type Concealer interface {
	// Conceals returns the names of the hidden fields of the key and of the value.
	Conceals() (key, value []string)
}

// conceal hides the fields that the connector's Concealers name, both in a rejected record and in the text of its
// error. In the record, the fields become null at any depth. If they cannot be located reliably, the whole key or value
// is dropped.
func (c *Connector) conceal(r Record, cause error) (Record, error) {
	var secrets []string
	renamed := false // an earlier transform may have renamed a field
	for _, s := range c.stages {
		if s.conceals != nil {
			key, value := s.conceals()
			for _, name := range key {
				r.Key = concealField(r.Key, name, renamed, &secrets)
			}
			for _, name := range value {
				r.Value = concealField(r.Value, name, renamed, &secrets)
			}
			if k := jsondoc.Of(r.Key); k.Kind() == jsondoc.KindObject {
				for _, name := range value {
					r.Key = concealField(r.Key, name, false, &secrets)
				}
			}
		}
		renamed = renamed || s.at == atTransform
	}
	if len(secrets) == 0 {
		return r, cause
	}
	return r, options.Hide(cause, secrets)
}

func concealField(data []byte, name string, mustExist bool, secrets *[]string) []byte {
	v, _ := jsondoc.Parse(data)
	if v.Kind() != jsondoc.KindObject {
		return nil
	}
	f := concealment{names: []string{name, name[strings.LastIndexByte(name, '.')+1:]}, secrets: secrets}
	if v = f.within(v, maxConcealDepth); !f.found && mustExist {
		return nil
	}
	return v
}

// maxConcealDepth is the nesting depth beyond which everything is concealed. The limit bounds the cost, because the
// JSON text is scanned again at each level.
const maxConcealDepth = 64

// A concealment removes the values of one field.
type concealment struct {
	names   []string
	secrets *[]string
	found   bool
}

func (c *concealment) within(v jsondoc.Value, depth int) jsondoc.Value {
	switch kind := v.Kind(); {
	case depth == 0:
		return jsondoc.Null
	case kind == jsondoc.KindArray:
		all := v.Elements()
		for i := range all {
			all[i] = c.within(all[i], depth-1)
		}
		return jsondoc.Array(all)
	case kind != jsondoc.KindObject:
		return v
	}
	o := v.Fields(nil)
	for i, f := range o {
		switch name := string(f.Name); {
		case slices.ContainsFunc(c.names, func(n string) bool { return strings.EqualFold(n, name) }):
			if c.found, o[i].Value = true, jsondoc.Null; f.Value.Kind() != jsondoc.KindNull {
				// An error message may quote the value as text, as JSON, or by its first 60 characters, so hide all
				// three.
				*c.secrets = append(*c.secrets, string(f.Value.Text()), string(f.Value), string(f.Value[:min(len(f.Value), 60)]))
			}
		case name != "columns" || o.Get("op") == nil: // a change event's "columns" are metadata
			o[i].Value = c.within(f.Value, depth-1)
		}
	}
	return o.Value()
}
