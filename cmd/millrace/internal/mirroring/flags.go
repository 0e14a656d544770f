// SPDX-License-Identifier: Apache-2.0

package mirroring

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/mirror"
)

// flags define the replication flows, each from a source cluster to a target cluster. Each flag is shorthand for some
// MirrorMaker 2 properties.
type flags struct {
	shared *cli.Flags

	from, to                   string
	both, identity, syncGroups bool
	topics, exclude, groups    []string
	set                        []string
}

func (f *flags) register(cmd *cobra.Command) {
	p := cmd.PersistentFlags()
	p.StringVar(&f.from, "from", "", "the source, as `alias=host:port,...`, or an alias from the properties file")
	p.StringVar(&f.to, "to", "", "the target, as `alias=host:port,...`, or an alias from the properties file")
	p.BoolVar(&f.both, "both", false, "also copy in the opposite direction")
	p.StringArrayVar(&f.topics, "topics", nil, "comma-separated regular `expressions` for the topics to copy (default: all)")
	p.StringArrayVar(&f.exclude, "exclude-topics", nil, "regular `expressions` for the topics to exclude")
	p.BoolVar(&f.identity, "identity", false, "keep the source's topic names; a header on each record prevents loops")
	p.StringArrayVar(&f.set, "set", nil, "set a MirrorMaker 2 property, as `name=value`")
}

// flows returns the validated flows that the flags and the optional properties file in args define. It also returns the
// names of the properties that it has ignored.
func (f *flags) flows(args []string) (_ []mirror.Flow, ignored []string, err error) {
	props := properties{}
	if len(args) > 0 {
		err = cli.ReadProperties(args[0], func(name, value string) error {
			props[cli.Unescape(name)] = cli.Unescape(value)
			return nil
		})
	} else if f.from == "" && f.to == "" && len(f.set) == 0 {
		err = errors.New("name the clusters with --from and --to, or in a file: see millrace mirror --help")
	}
	if err == nil {
		err = f.addTo(props)
	}
	if err != nil {
		return nil, nil, cli.Usagef("%v", err)
	}
	flows, ignored, err := props.flows(f.shared.Dial)
	if err == nil {
		err = mirror.Config{Flows: flows}.Check()
	}
	if err != nil {
		return nil, nil, cli.Usagef("%v", err)
	}
	return flows, ignored, nil
}

func (f *flags) addTo(props properties) error {
	if err := f.addClusters(props); err != nil {
		return err
	}
	for name, values := range map[string][]string{"topics": f.topics, "topics.exclude": f.exclude, "groups": f.groups} {
		if values != nil {
			props.override(name, strings.Join(values, ","))
		}
	}
	if f.identity {
		props.override("replication.policy.class", identityPolicy)
	}
	if f.syncGroups {
		props.override("sync.group.offsets.enabled", "true")
	}
	for _, s := range f.set {
		name, value, ok := cli.CutProperty(s)
		if !ok {
			return errors.New("--set: want name=value") // the error omits the argument, which may be a secret
		}
		props[name] = value
	}
	return nil
}

// addClusters enables the flows of --from and --to, and disables all others.
func (f *flags) addClusters(props properties) error {
	switch {
	case f.from == "" && f.to == "" && !f.both:
		return nil
	case f.from == "" || f.to == "":
		return errors.New("--from and --to must be set together, and --both needs them")
	}
	var aliases []string
	for _, given := range []string{f.from, f.to} {
		alias, brokers, ok := strings.Cut(given, "=")
		if ok {
			props[alias+".bootstrap.servers"] = brokers
		} else if !slices.Contains(list(props["clusters"]), alias) {
			return errors.New("--from and --to: want alias=host:port, as in west=localhost:9092, or an alias of the file")
		}
		if alias == "" || strings.ContainsAny(alias, ", ") || slices.Contains(aliases, alias) {
			return errors.New("--from and --to: want two different aliases, of letters, digits, '_' or '-'")
		}
		aliases = append(aliases, alias)
	}
	props["clusters"] = strings.Join(append(list(props["clusters"]), aliases...), ",")
	props.override("enabled", "false")
	props[aliases[0]+"->"+aliases[1]+".enabled"] = "true"
	if f.both {
		props[aliases[1]+"->"+aliases[0]+".enabled"] = "true"
	}
	return nil
}

// override sets a property for all flows.
func (p properties) override(name, value string) {
	maps.DeleteFunc(p, func(key, _ string) bool {
		flow, rest, _ := strings.Cut(key, ".")
		return strings.Contains(flow, "->") && rest == name
	})
	p[name] = value
}
