// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// kinds maps the type names in the file to record types.
var kinds = map[string]reflect.Type{
	"started":      reflect.TypeFor[started](),
	"producerIds":  reflect.TypeFor[ProducerIDs](),
	"feature":      reflect.TypeFor[Feature](),
	"configs":      reflect.TypeFor[Configs](),
	"topic":        reflect.TypeFor[Topic](),
	"removeTopic":  reflect.TypeFor[RemoveTopic](),
	"user":         reflect.TypeFor[User](),
	"decoyKey":     reflect.TypeFor[DecoyKey](),
	"acl":          reflect.TypeFor[ACL](),
	"removeAcl":    reflect.TypeFor[RemoveACL](),
	"broker":       reflect.TypeFor[Broker](),
	"removeBroker": reflect.TypeFor[RemoveBroker](),
	"partition":    reflect.TypeFor[Partition](),
	"quota":        reflect.TypeFor[Quota](),
}

// A tagged value is a record together with the name of its type.
type tagged[R any] struct {
	Type   string `json:"type"`
	Record R      `json:"record"`
}

// EncodeRecords returns the records as JSON on one line.
func EncodeRecords(records []Record) ([]byte, error) {
	all := make([]tagged[Record], len(records))
	for i, r := range records {
		for name, kind := range kinds {
			if kind == reflect.TypeOf(r) {
				all[i] = tagged[Record]{name, r}
			}
		}
		if all[i].Record == nil {
			return nil, fmt.Errorf("%w: its type is %T", ErrInvalid, r)
		}
	}
	return json.Marshal(all)
}

// DecodeRecords is the inverse of [EncodeRecords].
func DecodeRecords(b []byte) ([]Record, error) {
	var all []tagged[json.RawMessage]
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	records := make([]Record, len(all))
	for i, t := range all {
		kind, ok := kinds[t.Type]
		if !ok {
			return nil, fmt.Errorf("%w: a record has the type %.100q", errNewer, t.Type)
		}
		r := reflect.New(kind)
		if err := json.Unmarshal(t.Record, r.Interface()); err != nil {
			return nil, err
		}
		records[i] = r.Elem().Interface().(Record)
	}
	return records, nil
}
