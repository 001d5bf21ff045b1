package settings

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/config"
)

// takeConfig reads the settings of given nodes as the command redlock does. list is the value of -nodes, if there is
// one. Only a named file is read, and REDLOCK_NODES only with it, so that nobody loads production by accident.
func (s *Settings) takeConfig(file string, list *string) (err error) {
	from := config.Sources{
		File: file, KeepFileNodes: true, Getenv: os.Getenv,
		Warn: func(text string) { s.Notices = append(s.Notices, "warning: "+text) },
	}
	from.Flags.NodeTimeout = s.Config.NodeTimeout
	if list != nil {
		from.NodesFlag = "-nodes"
		from.Flags.Nodes, err = config.Split(*list)
		if err != nil {
			return fmt.Errorf("-nodes: %w", err)
		}
		if nodes := len(from.Flags.Nodes); nodes == 0 || nodes < config.UsualNodes && strings.HasSuffix(*list, ",") {
			return errors.New("-nodes is empty, or " + config.CutList)
		}
		if slices.ContainsFunc(from.Flags.Nodes, config.HasPassword) {
			from.Warn("every user of this machine can read the password on this command line; set " + config.PasswordVariables)
		}
	}
	s.Config, err = config.Load(from)
	return err
}

// fitTTL keeps the ttl within the max-ttl of the config file, above which the lockers would refuse every acquire.
func (s *Settings) fitTTL(given bool) error {
	longest := s.Config.MaxTTL
	switch {
	case longest <= 0 || s.TTL <= longest:
	case given:
		return fmt.Errorf("%s: -ttl %s is above it; give at most %s", s.Config.Where("max-ttl"),
			units.Short(s.TTL), units.Short(longest))
	default:
		s.TTL = longest
	}
	return nil
}

// noteUnusedVariables is for users who expect bench to find their nodes as the command redlock does.
func (s *Settings) noteUnusedVariables() {
	for _, v := range []struct{ name, flag string }{{"REDLOCK_CONFIG", "-config"}, {"REDLOCK_NODES", "-nodes"}} {
		if os.Getenv(v.name) != "" {
			s.Notices = append(s.Notices, fmt.Sprintf("measuring nodes on this machine; to measure those of %s, "+
				"pass its value to %s", v.name, v.flag))
			return
		}
	}
}
