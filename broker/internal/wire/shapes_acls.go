// SPDX-License-Identifier: Apache-2.0

package wire

// aclShapes has the requests for ACLs.
var aclShapes = map[int16]shape{
	29: {flexible: 2, fields: aclFields},                          // DescribeAcls
	30: {flexible: 2, fields: []field{{k: list, sub: aclFields}}}, // CreateAcls
	31: {flexible: 2, fields: []field{{k: list, sub: aclFields}}}, // DeleteAcls
}

// aclFields are the fields of both an ACL and an ACL filter.
var aclFields = []field{
	{k: i8},          // ResourceType
	{k: str},         // ResourceName
	{k: i8, from: 1}, // PatternType
	{k: str},         // Principal
	{k: str},         // Host
	{k: i8},          // Operation
	{k: i8},          // PermissionType
}
