package check

import "slices"

// A script that writes more than once is stored in the append-only file as a transaction. At a start, some versions run
// those transactions with the rights of the user default, and drop the writes that this user may not make.

// valkeyMends are the first releases without that fault, one for each line of releases. Valkey 7 has none.
var valkeyMends = [][]int{{8, 0, 11}, {8, 1, 10}, {9, 0, 6}, {9, 1, 2}}

// replaysAsDefault reports whether a server of these versions may do so. valkey is "" for other products.
func replaysAsDefault(redis, valkey string) bool {
	if valkey == "" {
		return isBelow(redis, []int{8, 4, 4}) && !isBelow(redis, []int{7})
	}
	precedes := func(mend []int) bool { return isBelow(valkey, mend) && !isBelow(valkey, mend[:2]) }
	return isBelow(valkey, []int{8}) || slices.ContainsFunc(valkeyMends, precedes)
}

// mayDryRun finds out whether our user may call ACL DRYRUN. Most may not, and a refused call would appear in the ACL LOG.
const mayDryRun = "return redis.acl_check_cmd('acl', 'dryrun', 'default', 'set')"

// tryReplay asks whether the user default may write a lock, if that matters and our user may ask.
func (c *checkup) tryReplay() error {
	if !c.replaysAsDefault {
		return nil
	}
	may := c.ask("eval", mayDryRun, 0)
	if may.Reply != int64(1) {
		return may.lost()
	}
	trial := c.ask("acl", "dryrun", "default", "set", c.settings.Prefix+probeName, "")
	c.replayDenied = trial.Err == nil && trial.Reply != "OK"
	return trial.lost()
}

func (s *survey) defaultUserRights(f *facts) remark {
	if !f.replaysAsDefault || !f.replayDenied && !f.replayFailed {
		return remark{}
	}
	fact, weigh := "may drop writes at its next start", warning
	if f.replayFailed {
		fact = "has dropped writes at its last start"
	}
	if s.GuardOff {
		weigh = critical
	}
	return weigh("%s, because it loads its append-only file with the rights of the user default: jobs can repeat, and "+
		"locks can vanish. First run ACL SETUSER default off ~* &* +@all, which admits no login (if clients or replicas "+
		"log in as default, give that user a password instead of turning it off). Then run CONFIG REWRITE, or ACL SAVE "+
		"if there is an ACL file, and only then restart. Leave appendonly on", fact)
}
