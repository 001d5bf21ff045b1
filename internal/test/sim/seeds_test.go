package sim

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/sim/topology"
)

// What the tests take from the environment. internal/test/doc.go describes it.
const (
	envSeeds   = "SIM_SEEDS"
	envFrom    = "SIM_FROM"
	envLog     = "SIM_LOG"
	envPart    = "SIM_PART"
	envControl = "SIM_CONTROL"
)

func TestMain(m *testing.M) {
	redis.SetLogger(&logging.VoidLogger{})
	os.Exit(m.Run())
}

// TestSeeds runs the seeds that the environment chooses, in children.
func TestSeeds(t *testing.T) {
	j := job{
		from: number(t, envFrom, 1), seeds: number(t, envSeeds, long.Size(20, 100)),
		part: os.Getenv(envPart), control: os.Getenv(envControl), want: Rule(*wantFlag), logs: *logsFlag,
	}
	c, err := findControl(j.control)
	if err != nil {
		t.Fatal(err)
	}
	if *shareFlag != "" {
		runShare(t, j, Settings{Guard: !c.unguarded, Part: j.part})
		return
	}
	simulator := shipped(t)
	if c.mutations != nil {
		simulator = buildWithControls(t)
	}
	output, failed := simulator.run(t, j)
	t.Log(output)
	if failed {
		t.Error("the rules do not hold")
	}
}

// runShare runs this child's seeds of a job.
func runShare(t *testing.T, j job, settings Settings) {
	var share, of int
	if _, err := fmt.Sscanf(*shareFlag, "%d/%d", &share, &of); err != nil {
		t.Fatal(err)
	}
	s := &seeds{job: j, settings: settings, begin: time.Now(), counts: make(map[string]int)}
	for seed := j.from + share; seed < j.from+j.seeds && !t.Failed(); seed += of {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { s.run(t, seed) })
	}
	took := time.Since(s.begin)
	fmt.Printf("process %d of %d: %d seeds, %d with readers, %.0f a second; %d grants and %d carried calls in %v of virtual time\n",
		share+1, of, s.ran, s.shared, float64(s.ran)/took.Seconds(), s.grants, s.carried, s.lasted.Round(time.Second))
	for _, what := range slices.Sorted(maps.Keys(s.counts)) {
		fmt.Printf("%7d %s\n", s.counts[what], what)
	}
}

// seeds are the runs of one process.
type seeds struct {
	job
	settings Settings
	begin    time.Time
	ran      int
	shared   int // runs in which a reader got a key
	grants   int
	carried  uint64
	lasted   time.Duration
	counts   map[string]int // of the events and exceptions in package topology
}

func (s *seeds) run(t *testing.T, seed int) {
	defer func() {
		if p := recover(); p != nil {
			fmt.Printf("seed %d: %v\n%s\n", seed, p, replay(seed))
			panic(p)
		}
	}()
	// A goroutine that waits for a mutex whose holder sleeps stops the virtual time.
	stuck := time.AfterFunc(5*time.Minute, func() {
		panic(fmt.Sprintf("seed %d stands still\n%s", seed, replay(seed)))
	})
	defer stuck.Stop()
	synctest.Test(t, func(t *testing.T) {
		if setUp, ok := topology.SetUps[s.part]; ok {
			s.judge(t, seed, s.runTopology(t, seed, setUp))
		} else {
			s.judge(t, seed, Run(uint64(seed), s.settings))
		}
	})
}

func (s *seeds) judge(t *testing.T, seed int, r *Result) {
	s.ran++
	if r.Reads > 0 {
		s.shared++
	}
	s.grants += r.Grants
	s.carried += r.Carried
	s.lasted += r.Lasted
	if s.logs != "" {
		if err := os.WriteFile(filepath.Join(s.logs, fmt.Sprint(seed)), []byte(r.Log()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if os.Getenv(envLog) != "" {
		fmt.Print(r.Log())
	}
	for _, v := range r.Violations {
		if s.want != "" && s.want != v.Rule {
			continue
		}
		if s.want == "" && os.Getenv(envLog) == "" {
			fmt.Print(r.Log())
		}
		t.Fatalf("seed %d: %v\n%s", seed, v, replay(seed))
	}
}

// replay returns the command that repeats the run of a seed.
func replay(seed int) string {
	command := fmt.Sprintf("%s=%d %s=1 %s=1 ", envFrom, seed, envSeeds, envLog)
	for _, name := range []string{envPart, envControl} {
		if v := os.Getenv(name); v != "" {
			command += fmt.Sprintf("%s=%q ", name, v)
		}
	}
	return "replay: " + command + "go test -count=1 -v -run '^TestSeeds$' ./internal/test/sim"
}

func number(t *testing.T, name string, usual int) int {
	v := os.Getenv(name)
	if v == "" {
		return usual
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 1 {
		t.Fatalf("%s=%q is no number above 0", name, v)
	}
	return n
}
