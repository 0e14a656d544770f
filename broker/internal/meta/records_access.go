// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"encoding/json"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// User is the record that replaces the credentials of a user. A record without credentials deletes the user.
type User struct {
	Name        string       `json:"name"`
	Credentials []Credential `json:"credentials,omitempty"`
}

// A Credential is the server-side form of a password for one SCRAM mechanism (RFC 5802).
type Credential struct {
	Mechanism  string `json:"mechanism"` // "SCRAM-SHA-256" or "SCRAM-SHA-512"
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"storedKey"`
	ServerKey  []byte `json:"serverKey"`
}

func (r User) apply(m *Image) error {
	put(&m.Users, r.Name, r, len(r.Credentials) > 0)
	return checkNames(r.Name)
}

// DecoyKey is the record that sets the secret from which SCRAM derives the salts of nonexistent users. If these salts
// changed with a restart, an attacker could tell such users from real ones.
type DecoyKey struct {
	Key []byte `json:"key"`
}

func (r DecoyKey) apply(m *Image) error {
	m.DecoyKey = r.Key
	return nil
}

// ACL is the record that adds an access rule, unless it already exists.
type ACL struct {
	Resource   kmsg.ACLResourceType
	Pattern    kmsg.ACLResourcePatternType
	Name       string
	Principal  string
	Host       string
	Operation  kmsg.ACLOperation
	Permission kmsg.ACLPermissionType

	Mirrored bool // copied from the cluster that this broker mirrors; not part of [ACL.Key]
}

// storedACL is the JSON format of an ACL, with the protocol's numeric codes. The kmsg types would be encoded as names,
// and kmsg has no name for the newest operation.
type storedACL struct {
	Resource   int8   `json:"resource"`
	Pattern    int8   `json:"pattern"`
	Name       string `json:"name"`
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  int8   `json:"operation"`
	Permission int8   `json:"permission"`
	Mirrored   bool   `json:"mirrored,omitempty"`
}

// MarshalJSON encodes the rule for the metadata file.
func (r ACL) MarshalJSON() ([]byte, error) {
	return json.Marshal(storedACL{int8(r.Resource), int8(r.Pattern), r.Name, r.Principal, r.Host, int8(r.Operation), int8(r.Permission), r.Mirrored})
}

// UnmarshalJSON decodes a rule from the metadata file.
func (r *ACL) UnmarshalJSON(b []byte) error {
	var s storedACL
	err := json.Unmarshal(b, &s)
	*r = ACL{
		kmsg.ACLResourceType(s.Resource), kmsg.ACLResourcePatternType(s.Pattern), s.Name,
		s.Principal, s.Host, kmsg.ACLOperation(s.Operation), kmsg.ACLPermissionType(s.Permission), s.Mirrored,
	}
	return err
}

// OperationTwoPhaseCommit is the operation of KIP-939.
const OperationTwoPhaseCommit kmsg.ACLOperation = 15

// Key returns the rule's key in [Image.ACLs].
func (r ACL) Key() string {
	return fmt.Sprintf("%d %q %d %q %q %d %d", r.Resource, r.Name, r.Pattern, r.Principal, r.Host, r.Operation, r.Permission)
}

func (r ACL) apply(m *Image) error {
	if r.Resource < kmsg.ACLResourceTypeTopic || r.Resource > kmsg.ACLResourceTypeUser ||
		r.Pattern != kmsg.ACLResourcePatternTypeLiteral && r.Pattern != kmsg.ACLResourcePatternTypePrefixed ||
		r.Operation < kmsg.ACLOperationAll || r.Operation > OperationTwoPhaseCommit ||
		r.Permission != kmsg.ACLPermissionTypeAllow && r.Permission != kmsg.ACLPermissionTypeDeny {
		return fmt.Errorf("no ACL is %s %s on %s %s", r.Permission, r.Operation, r.Pattern, r.Resource)
	}
	put(&m.ACLs, r.Key(), r, true)
	return checkNames(r.Name, r.Principal, r.Host)
}

// RemoveACL is the record that removes an access rule, if it is there.
type RemoveACL struct{ ACL }

func (r RemoveACL) apply(m *Image) error {
	put(&m.ACLs, r.Key(), ACL{}, false)
	return checkNames(r.Name, r.Principal, r.Host)
}

// Quota is the record that replaces the quotas of an entity. A record without values deletes the entity.
type Quota struct {
	Entity Entity             `json:"entity"`
	Values map[string]float64 `json:"values,omitempty"` // by Kafka's names, such as producer_byte_rate
}

// An Entity identifies the clients that quotas apply to.
type Entity struct {
	User     EntityPart `json:"user,omitzero"`
	ClientID EntityPart `json:"clientId,omitzero"`
	IP       EntityPart `json:"ip,omitzero"`
}

// An EntityPart is one name, or the default for all names. The zero value means that the entity lacks this part.
type EntityPart struct {
	Name    string `json:"name,omitempty"`
	Default bool   `json:"default,omitempty"`
}

// Key returns the entity's key in [Image.Quotas].
func (e Entity) Key() string {
	return fmt.Sprintf("%q %t %q %t %q %t", e.User.Name, e.User.Default, e.ClientID.Name, e.ClientID.Default, e.IP.Name, e.IP.Default)
}

func (r Quota) apply(m *Image) error {
	for name, v := range r.Values {
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Errorf("the quota %.100q is %v", name, v)
		}
	}
	put(&m.Quotas, r.Entity.Key(), r, len(r.Values) > 0)
	return checkNames(r.Entity.User.Name, r.Entity.ClientID.Name, r.Entity.IP.Name)
}
