// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
)

// ErrInvalid means that an entity, a quota or a filter is invalid.
var ErrInvalid = errors.New("invalid quota request")

const maxEntities = 100_000

var entityTypes = []string{"user", "client-id", "ip"}

// partsOf returns the parts of an entity in the order of entityTypes.
func partsOf(e *meta.Entity) [3]*meta.EntityPart {
	return [...]*meta.EntityPart{&e.User, &e.ClientID, &e.IP}
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// An Outcome is the validation result for the change of one entity.
type Outcome struct {
	Entity []kmsg.AlterClientQuotasRequestEntryEntity
	Err    error
}

// Alter returns the records of the valid entries of a request, and an outcome per entity. An entity that has
// an error stays as it is.
func Alter(quotas meta.Table[meta.Quota], entries []kmsg.AlterClientQuotasRequestEntry) (records []meta.Record, outcomes []Outcome) {
	times := make(map[meta.Entity]int)
	for _, entry := range entries {
		if e, err := entityOf(entry.Entity); err == nil {
			times[e]++
		}
	}
	room := maxEntities - quotas.Len()
	for _, entry := range entries {
		e, err := entityOf(entry.Entity)
		old, exists := quotas.Get(e.Key())
		var values map[string]float64
		switch {
		case err != nil:
		case times[e] == 0:
			continue // a duplicate that already has an outcome
		case times[e] > 1:
			times[e], err = 0, invalid("the entity is named more than once")
		default:
			values, err = changed(e, old.Values, entry.Ops)
		}
		if !exists && len(values) > 0 {
			if room--; room < 0 {
				err = invalid("at most %d entities can have quotas", maxEntities)
			}
		}
		if err == nil && !maps.Equal(values, old.Values) {
			records = append(records, meta.Quota{Entity: e, Values: values})
		}
		outcomes = append(outcomes, Outcome{entry.Entity, err})
	}
	return records, outcomes
}

func entityOf(parts []kmsg.AlterClientQuotasRequestEntryEntity) (e meta.Entity, _ error) {
	for _, p := range parts {
		i := slices.Index(entityTypes, p.Type)
		switch {
		case i < 0:
			return e, invalid("the entity type %.100q is none of %s", p.Type, strings.Join(entityTypes, ", "))
		case matchOf(*partsOf(&e)[i]) != absent:
			return e, invalid("the entity has more than one %s", p.Type)
		case p.Name == nil:
			partsOf(&e)[i].Default = true
		case *p.Name == "" || len(*p.Name) > maxName || !utf8.ValidString(*p.Name):
			return e, invalid("the %s %.100q is not 1 to %d bytes of UTF-8", p.Type, *p.Name, maxName)
		default:
			partsOf(&e)[i].Name = *p.Name
		}
	}
	if len(parts) == 0 || len(parts) > 1 && matchOf(e.IP) != absent {
		return e, invalid("an entity is a user, a client-id, both, or an ip")
	}
	if _, err := netip.ParseAddr(e.IP.Name); err != nil && e.IP.Name != "" {
		return e, invalid("%.100q is not an IP address", e.IP.Name)
	}
	return e, nil
}

// changed returns the quotas of an entity after ops.
func changed(e meta.Entity, old map[string]float64, ops []kmsg.AlterClientQuotasRequestEntryOp) (map[string]float64, error) {
	values, seen := make(map[string]float64), make(map[string]bool)
	maps.Copy(values, old)
	for _, op := range ops {
		if seen[op.Key] {
			return nil, invalid("%.100q is named more than once", op.Key)
		}
		seen[op.Key] = true
		if op.Remove {
			delete(values, op.Key)
			continue
		}
		if err := checkValue(e, op.Key, op.Value); err != nil {
			return nil, err
		}
		values[op.Key] = op.Value
	}
	return values, nil
}

func checkValue(e meta.Entity, name string, v float64) error {
	allowed, most := kindNames[:connected], int64(math.MaxInt64)
	if matchOf(e.IP) != absent {
		allowed, most = kindNames[connected:allConnections], math.MaxInt32
	}
	switch {
	case !slices.Contains(allowed, name):
		return invalid("this entity can have %s, not %.100q", strings.Join(allowed, ", "), name)
	case v <= 0 || math.IsNaN(v) || math.IsInf(v, 0):
		return invalid("%s must be a number greater than 0, not %v", name, v)
	case name == kindNames[requestTime] || name == kindNames[mutated]:
		return nil
	case v > float64(most) || math.Abs(v-math.Round(v)) > 1e-6:
		return invalid("%s must be a whole number up to %d, not %v", name, most, v)
	default:
		return nil
	}
}
