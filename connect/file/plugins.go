// SPDX-License-Identifier: Apache-2.0

package file

import "github.com/millrace/millrace/connect"

// Plugins returns the connectors named "file".
func Plugins() connect.Plugins {
	return connect.Plugins{
		{Name: "file", Doc: "Reads files of lines, CSV or JSON.", Value: Source{}},
	}
}
