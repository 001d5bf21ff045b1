package child

import (
	"slices"

	"golang.org/x/sys/unix"
)

// isDead reports whether all processes of a group are known to be zombies.
func isDead(pgid int) bool {
	const zombie = 5 // SZOMB
	members, err := unix.SysctlKinfoProcSlice("kern.proc.pgrp", pgid)
	isAlive := func(p unix.KinfoProc) bool { return p.Proc.P_stat != zombie }
	return err == nil && len(members) > 0 && !slices.ContainsFunc(members, isAlive)
}
