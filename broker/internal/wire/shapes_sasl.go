// SPDX-License-Identifier: Apache-2.0

package wire

// saslShapes has the requests for authentication and users.
var saslShapes = map[int16]shape{
	17: {flexible: -1, fields: []field{ // SaslHandshake
		{k: str}, // Mechanism
	}},
	36: {flexible: 2, fields: []field{ // SaslAuthenticate
		{k: blob}, // AuthBytes
	}},
	50: {fields: []field{ // DescribeUserScramCredentials
		{k: list, null: true, sub: []field{ // Users
			{k: str}, // Name
		}},
	}},
	51: {fields: []field{ // AlterUserScramCredentials
		{k: list, sub: []field{ // Deletions
			{k: str}, // Name
			{k: i8},  // Mechanism
		}},
		{k: list, sub: []field{ // Upsertions
			{k: str},  // Name
			{k: i8},   // Mechanism
			{k: i32},  // Iterations
			{k: blob}, // Salt
			{k: blob}, // SaltedPassword
		}},
	}},
}
