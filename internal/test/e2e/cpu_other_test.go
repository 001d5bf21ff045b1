//go:build !unix

package e2e

import "time"

func cpuTime() time.Duration { return 0 }
