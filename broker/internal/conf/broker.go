// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The methods in this file return the value that holds for an option of the broker. The table must have the
// name. They search and parse, so a hot path keeps the result until the configs change.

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
