package sim

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

// job is what a parent asks of its children.
type job struct {
	from, seeds int
	part        string // the only part to run, if any
	control     string // the negative control to switch on, if any
	want        Rule   // stop at the first violation of this rule, and ignore others
	logs        string // write the logs to this directory
}

// What a child learns from its flags. The rest of its job is in the environment, as for its parent.
var (
	shareFlag = flag.String("sim.share", "", "i/n: be a child, and run each n-th seed from the i-th")
	wantFlag  = flag.String("sim.want", "", "the only rule to check")
	logsFlag  = flag.String("sim.logs", "", "the directory for the logs")
)

// simulator is a program with this package's tests.
type simulator struct{ binary string }

// shipped returns this very program, whose library is the one that users get.
func shipped(t *testing.T) simulator {
	t.Helper()
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return simulator{binary}
}

// run runs TestSeeds in one single-threaded process for each processor, since two threads in one
// bubble are slower. It returns their output, and whether one has failed. A failure ends the
// others.
func (s simulator) run(t *testing.T, j job) (output string, failed bool) {
	t.Helper()
	processes := min(runtime.GOMAXPROCS(0), j.seeds)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	outputs := make([]bytes.Buffer, processes)
	var group sync.WaitGroup
	var fails atomic.Bool
	for i := range processes {
		cmd := exec.CommandContext(ctx, s.binary, "-test.run=^TestSeeds$",
			fmt.Sprintf("-sim.share=%d/%d", i, processes), "-sim.want="+string(j.want), "-sim.logs="+j.logs)
		cmd.Env = append(os.Environ(), "GOGC=800", "GODEBUG=adaptivestackstart=1", "GOMAXPROCS=1",
			envFrom+"="+strconv.Itoa(j.from), envSeeds+"="+strconv.Itoa(j.seeds),
			envPart+"="+j.part, envControl+"="+j.control)
		cmd.Stdout, cmd.Stderr = &outputs[i], &outputs[i]
		group.Go(func() {
			if err := cmd.Run(); err != nil && ctx.Err() == nil {
				fmt.Fprintln(&outputs[i], err)
				fails.Store(true)
				stop()
			}
		})
	}
	group.Wait()
	for i := range outputs {
		output += outputs[i].String()
	}
	return output, fails.Load()
}
