package main

import (
	"strings"
	"testing"
	"time"
)

func TestNumberInInfoIsFoundByItsWholeName(t *testing.T) {
	const info = "# CPU\r\nused_cpu_sys_children:9\r\nused_cpu_sys:1.25\r\nused_cpu_user:x\r\n"
	if n, err := numberIn(info, "used_cpu_sys"); n != 1.25 || err != nil {
		t.Errorf("got %v, %v", n, err)
	}
	if _, err := numberIn(info, "used_cpu"); err == nil || !strings.Contains(err.Error(), "no used_cpu in") {
		t.Errorf("a field that is not there: %v", err)
	}
	if _, err := numberIn(info, "used_cpu_user"); err == nil {
		t.Error("a field that is no number: no error")
	}
}

func TestCPUTimeOfThisProcessGrowsWithItsWork(t *testing.T) {
	before, err := processCPU()
	if err != nil {
		t.Fatal(err)
	}
	for start := time.Now(); time.Since(start) < 100*time.Millisecond; {
	}
	after, err := processCPU()
	if err != nil || after <= before || after-before > 10*time.Second {
		t.Errorf("from %v to %v, %v", before, after, err)
	}
}
