// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"time"

	"github.com/millrace/millrace/internal/app/timeflag"
)

// ParseTime is [timeflag.Parse] with a usage error.
func ParseTime(s string, now time.Time) (time.Time, error) {
	t, err := timeflag.Parse(s, now)
	if err != nil {
		return t, Usagef("%v", err)
	}
	return t, nil
}
