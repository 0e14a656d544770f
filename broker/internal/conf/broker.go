// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// Text, Int, Float and Duration return the effective value of a broker option, whose name must be in the table of
// options. They search and parse on each call, so a hot path should cache the result until the configs change.

func (d *Defaults) values() *values {
	return &values{Layers{Defaults: d}, kmsg.ConfigResourceTypeBroker}
}

// Text returns the value of an option as it is written.
func (d *Defaults) Text(name string) string { return d.values().string(name) }

// Int returns the value of an option that is a whole number.
func (d *Defaults) Int(name string) int64 { return d.values().number(name) }

// Float returns the value of an option that is any number.
func (d *Defaults) Float(name string) float64 { return d.values().float(name) }

// Duration returns the value of an option that is a number of ms.
func (d *Defaults) Duration(name string) time.Duration { return d.values().duration(name) }

const cordonedDirs = "cordoned.log.dirs"

// Cordoned reports whether the data directory takes no new partitions (KIP-1066).
func (d *Defaults) Cordoned() bool {
	return slices.ContainsFunc(Elements(d.Text(cordonedDirs)), d.isDataDir)
}

func (d *Defaults) isDataDir(dir string) bool { return dir == "*" || dir == d.Text("log.dirs") }

// maxSet limits the number of configs set on a broker. Without it, clients could set any number of configs by varying
// the listener name in a prefix.
const maxSet = 1000

// Check returns an error if configs of the broker contradict each other.
func (d *Defaults) Check() error {
	switch _, onAll := d.Cluster[cordonedDirs]; {
	case len(d.Node)+len(d.Cluster) > maxSet:
		return refusal.New(ErrInvalid, "A broker may have at most %d configs set.", maxSet)
	case onAll:
		return refusal.New(kerr.InvalidRequest, "Cannot update these configs at default cluster level, broker id must be specified: [%s]", cordonedDirs)
	case d.Node[cordonedDirs] != "" && !d.Cordoned():
		return refusal.New(kerr.InvalidRequest, "%s must be * or the data directory, %s", cordonedDirs, d.Text("log.dirs"))
	case d.Int(perAddress) == 0 && d.Text(hostLimits) == "":
		return refusal.New(kerr.InvalidRequest, "requirement failed: %s can be set to zero only if %s property is set.", perAddress, hostLimits)
	}
	return d.CheckTopic(nil)
}
