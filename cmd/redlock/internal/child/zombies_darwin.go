package child

import (
	"slices"

	"golang.org/x/sys/unix"
)

const zombie = 5 // SZOMB

// isDead reports whether all processes of a group are known to be zombies.
func isDead(pgid int) bool {
	members, err := unix.SysctlKinfoProcSlice("kern.proc.pgrp", pgid)
	isAlive := func(p unix.KinfoProc) bool { return p.Proc.P_stat != zombie }
	return err == nil && len(members) > 0 && !slices.ContainsFunc(members, isAlive)
}

// backgroundNames names the living processes of a group.
func backgroundNames(pgid int, _ mark) (names []string) {
	members, _ := unix.SysctlKinfoProcSlice("kern.proc.pgrp", pgid)
	for _, p := range members {
		if p.Proc.P_stat != zombie {
			names = append(names, processName(unix.ByteSliceToString(p.Proc.P_comm[:]), int(p.Proc.P_pid)))
		}
	}
	return names
}
