// SPDX-License-Identifier: Apache-2.0

package rest

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
)

type pluginInfo struct {
	Class   string       `json:"class"`
	Type    connect.Kind `json:"type"`
	Version string       `json:"version"`
}

func (a *api) plugins(r *http.Request) (int, any, error) {
	all, everything := []pluginInfo{}, strings.EqualFold(r.URL.Query().Get("connectorsOnly"), "false")
	for _, p := range a.w.Plugins() {
		if k := p.Kind(); everything || k == connect.KindSource || k == connect.KindSink {
			all = append(all, pluginInfo{p.Class(), k, apiVersion})
		}
	}
	return http.StatusOK, all, nil
}

type definition struct {
	Name          string   `json:"name"`
	Type          string   `json:"type"`
	Required      bool     `json:"required"`
	Default       *string  `json:"default_value"`
	Importance    string   `json:"importance"`
	Documentation string   `json:"documentation"`
	Group         string   `json:"group"`
	Width         string   `json:"width"`
	DisplayName   string   `json:"display_name"`
	Dependents    []string `json:"dependents"`
	Order         int      `json:"order_in_group"`
}

// define describes an option in Kafka Connect's format, from which web consoles build their forms.
func define(o connect.Option, group string, order int) definition {
	d := definition{o.Name, o.Type, o.Required, nil, "MEDIUM", o.Doc, group, "MEDIUM", o.Name, []string{}, order}
	if o.Required {
		d.Importance = "HIGH"
	}
	if o.Default != "" {
		d.Default = &o.Default
	}
	switch o.Type {
	case "DURATION":
		if length, err := time.ParseDuration(o.Default); err == nil {
			d.Default = new(strconv.FormatInt(length.Milliseconds(), 10))
		}
		d.Type = "LONG"
	case "MAP":
		d.Name, d.Type = o.Name+".*", "STRING"
	}
	return d
}

func (a *api) pluginOptions(r *http.Request) (int, any, error) {
	p, err := a.w.Plugins().Find(r.PathValue("plugin"), connect.KindSource, connect.KindSink, connect.KindTransform, connect.KindPredicate, connect.KindConverter)
	if err != nil {
		return 0, nil, httpError(http.StatusNotFound, "Plugin: %v", err)
	}
	all := []definition{}
	for i, o := range p.Options() {
		all = append(all, define(o, p.Class(), i+1))
	}
	return http.StatusOK, all, nil
}

type validation struct {
	Name    string    `json:"name"`
	Errors  int       `json:"error_count"`
	Groups  []string  `json:"groups"`
	Configs []checked `json:"configs"`
}

type checked struct {
	Definition definition `json:"definition"`
	Value      value      `json:"value"`
}

type value struct {
	Name        string   `json:"name"`
	Value       *string  `json:"value"`
	Recommended []string `json:"recommended_values"`
	Errors      []string `json:"errors"`
	Visible     bool     `json:"visible"`
}

func (v *validation) add(o connect.Option, group string, config map[string]string) {
	d := define(o, group, len(v.Configs)+1)
	c := checked{d, value{d.Name, d.Default, append([]string{}, o.OneOf...), []string{}, true}}
	if text, given := o.In(config); given && o.Secret {
		c.Value.Value = new("[hidden]")
	} else if given {
		c.Value.Value = &text
	}
	v.Configs = append(v.Configs, c)
}

// addProblem attaches a config problem to the option that it concerns. If v does not list that option, because it is
// unknown or belongs to a transform, addProblem first adds it.
func (v *validation) addProblem(p connect.Problem, config map[string]string) {
	find := func(name string) int {
		return slices.IndexFunc(v.Configs, func(c checked) bool { return c.Value.Name == name })
	}
	if named, _, _ := strings.Cut(p.Err.Error(), ":"); p.Option == "" && find(named) >= 0 {
		p.Option = named
	}
	name := cmp.Or(p.Option, "connector.class")
	if find(name) < 0 {
		v.add(connect.Option{Name: name, Type: "STRING", Secret: true}, v.Groups[0], config)
	}
	at := &v.Configs[find(name)].Value
	at.Errors = append(at.Errors, p.Err.Error())
	v.Errors++
}

func (a *api) validate(r *http.Request) (int, any, error) {
	var o options
	if err := decode(r, &o); err != nil {
		return 0, nil, err
	}
	plugins, config := a.w.Plugins(), o.config()
	class := cmp.Or(config["connector.class"], r.PathValue("plugin"))
	config["connector.class"] = r.PathValue("plugin")
	named, err := plugins.Of(config)
	if err != nil {
		return 0, nil, httpError(http.StatusBadRequest, "Plugin: %v", err)
	}
	config["connector.class"] = class
	if p, err := plugins.Of(config); err != nil || p.Class() != named.Class() {
		return 0, nil, httpError(http.StatusBadRequest, "The config's connector.class %q is not %s", class, named.Class())
	}
	v := validation{Name: class, Groups: []string{"Common", named.Class()}}
	for i, group := range [][]connect.Option{connect.CommonOptions(named.Kind()), named.Options()} {
		for _, o := range group {
			v.add(o, v.Groups[i], config)
		}
	}
	_, err = plugins.Build(config["name"], config)
	if invalid, ok := errors.AsType[*connect.ConfigError](err); ok {
		for _, p := range invalid.Problems {
			v.addProblem(p, config)
		}
	}
	return http.StatusOK, v, nil
}
