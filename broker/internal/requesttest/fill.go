// SPDX-License-Identifier: Apache-2.0

package requesttest

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fill fills in req by reflection. It sets the fields that have well-known names, such as Topic, and gives each list of
// structs one element.
func (n Names) fill(req kmsg.Request) {
	values := map[string]any{
		"Topic": n.Topic, "TopicNames": n.Topic, "SubscribedTopicNames": n.Topic, "TopicID": n.TopicID,
		"Group": n.Group, "Groups": n.Group, "GroupID": n.Group, "GroupIDs": n.Group, "CoordinatorKey": n.Group, "CoordinatorKeys": n.Group,
		"TransactionalID": n.TxnID, "TransactionalIDs": n.TxnID, "ProducerID": n.ProducerID,

		"MemberID": "bWVtYmVyLW9mLXRlc3RzAA", "ProcessID": "process", "ProtocolType": "consumer", "Protocol": "range", "Name": "sample",
		"ClientSoftwareName": "sample", "ClientSoftwareVersion": "1", "EntityType": "user", "Match": "sample", "Feature": "sample",
		"Partitions": 0, "NumPartitions": 1, "ReplicationFactor": 1, "Count": 2, "Acks": -1, "AcknowledgeTypes": 1,
		"MaxBytes": 1000, "PartitionMaxBytes": 1000, "MaxRecords": 1, "BatchSize": 1,
		"SessionTimeoutMillis": 60_000, "RebalanceTimeoutMillis": 60_000, "TransactionTimeoutMillis": 600_000,
	}
	fillStruct(reflect.ValueOf(req).Elem(), values)
}

// staysEmpty names the list fields that fill leaves empty, because a typical request has none of their elements.
var staysEmpty = []string{
	"Configs", "ReplicaAssignment", "Assignment", "ForgottenTopics", "ForgottenTopicsData", "Upsertions", "ClientTags", "TaskOffsets", "TaskEndOffsets",
}

func fillStruct(v reflect.Value, values map[string]any) {
	v.Addr().Interface().(interface{ Default() }).Default()
	for field, f := range v.Fields() {
		structs := f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct
		switch value, known := values[field.Name]; {
		case slices.Contains(staysEmpty, field.Name):
		case structs:
			fillStruct(element(f), values)
		case known:
			e := element(f)
			e.Set(reflect.ValueOf(value).Convert(e.Type()))
		}
	}
}

// element gives a slice or a pointer one element, and returns it. Any other value is returned unchanged.
func element(f reflect.Value) reflect.Value {
	switch f.Kind() {
	case reflect.Slice:
		f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		return f.Index(0)
	case reflect.Pointer:
		f.Set(reflect.New(f.Type().Elem()))
		return f.Elem()
	default:
		return f
	}
}
