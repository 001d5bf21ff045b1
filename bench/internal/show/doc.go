// Package show presents results: the table on the terminal, the comparison of two results, the HTML page
// of -report, and the percentile files of -hgrm.
//
// Table and page show the same figures in the same words; advice.go derives the advice in both. The page
// needs nothing else: no script, no font, no network. The package measures nothing and reads no clock.
package show
