// SPDX-License-Identifier: Apache-2.0

package wire

var quotaShapes = map[int16]shape{
	48: {flexible: 1, fields: []field{ // DescribeClientQuotas
		{k: list, sub: []field{ // Components
			{k: str}, // EntityType
			{k: i8},  // MatchType
			{k: str}, // Match
		}},
		{k: i8}, // Strict
	}},
	49: {flexible: 1, fields: []field{ // AlterClientQuotas
		{k: list, sub: []field{ // Entries
			{k: list, sub: []field{ // Entity
				{k: str}, // EntityType
				{k: str}, // EntityName
			}},
			{k: list, sub: []field{ // Ops
				{k: str}, // Key
				{k: i64}, // Value
				{k: i8},  // Remove
			}},
		}},
		{k: i8}, // ValidateOnly
	}},
}
