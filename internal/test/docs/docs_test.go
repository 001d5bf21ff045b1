package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	root          = "../../.." // of the repository
	repositoryURL = "https://github.com/redlock-go/redlock/blob/main/"
)

var (
	namedTest   = regexp.MustCompile("`((?:Test|Fuzz|Example)[A-Z]\\w*)`")
	definedTest = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)[A-Z]\w*)\(`)
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan    = regexp.MustCompile("`[^`]*`")
	linkTarget  = regexp.MustCompile(`(?m)(?:\]\(|^\[[^]]+\]: +)([^)\s]+)`)
	headingLine = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)
	namedPage   = regexp.MustCompile(`\b(?:docs|model)/[\w/-]+\.md(?:#[\w-]+)?`)
)

// readFiles returns the text of the repository's files whose paths match the pattern, by path.
func readFiles(t *testing.T, pattern string) map[string]string {
	t.Helper()
	wanted, texts := regexp.MustCompile(pattern), make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name != "." && strings.HasPrefix(entry.Name(), ".") || name == "vendor" || name == "dist"):
			return fs.SkipDir
		case entry.IsDir() || !wanted.MatchString(name):
			return nil
		}
		text, err := os.ReadFile(path.Join(root, name))
		texts[name] = strings.ReplaceAll(string(text), "\r\n", "\n")
		return err
	}))
	require.NotEmpty(t, texts, pattern)
	return texts
}

// resolves reports whether a file exists and has the heading, if any, that follows the # in target.
func resolves(pages map[string]string, target string) bool {
	file, anchor, _ := strings.Cut(target, "#")
	if anchor == "" {
		_, err := os.Stat(path.Join(root, file))
		return err == nil
	}
	text := pages[file] + pages[path.Join(file, "README.md")] // a folder shows its README
	for _, heading := range headingLine.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		if anchor == strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-") {
			return true
		}
	}
	return false
}

func TestDocsHaveNoBrokenLinks(t *testing.T) {
	pages := readFiles(t, `\.md$`)
	for page, text := range pages {
		prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), "code")
		for _, link := range linkTarget.FindAllStringSubmatch(prose, -1) {
			target, fromRoot := strings.CutPrefix(link[1], repositoryURL)
			switch {
			case strings.Contains(target, ":"):
				continue
			case strings.HasPrefix(target, "#"):
				target = page + target
			case !fromRoot:
				target = path.Join(path.Dir(page), target)
			}
			if !resolves(pages, target) {
				t.Errorf("%s links to %s, which does not exist", page, link[1])
			}
		}
	}
}

func TestOnlyTheDesignLinksUsersToInternalCode(t *testing.T) {
	for page, text := range readFiles(t, `^(README|docs/.*)\.md$`) {
		for _, link := range linkTarget.FindAllStringSubmatch(text, -1) {
			if page != "docs/design.md" && strings.Contains(link[1], "internal/") {
				t.Errorf("%s links to %s", page, link[1])
			}
		}
	}
}

func TestDocsNamedInTheCodeExist(t *testing.T) {
	pages := readFiles(t, `\.md$`)
	for file, text := range readFiles(t, `\.(go|lua|ya?ml)$|^(model|scripts)/|^(Make|Docker)file`) {
		for _, target := range namedPage.FindAllString(text, -1) {
			if !resolves(pages, target) {
				t.Errorf("%s names %s, which does not exist", file, target)
			}
		}
	}
}

func TestTheTableOfOptionsHasEveryExportedOption(t *testing.T) {
	var exported, listed []string
	definition := regexp.MustCompile(`(?m)^func ([A-Z]\w*)\(.*\) (?:Acquire)?Option \{`)
	for _, source := range readFiles(t, `^\w+\.go$`) {
		for _, found := range definition.FindAllStringSubmatch(source, -1) {
			exported = append(exported, "`"+found[1]+"`")
		}
	}
	_, section, _ := strings.Cut(readFiles(t, `^docs/use\.md$`)["docs/use.md"], "## All options")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, firstCell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(section, -1) {
		listed = append(listed, codeSpan.FindAllString(firstCell, -1)...)
	}
	require.NotEmpty(t, exported)
	require.ElementsMatch(t, exported, listed)
}

// Other tests run the rights of nodes.md on real servers, and the unit test from its file.
func TestListingsAreLikeTheirTestedCopies(t *testing.T) {
	files := readFiles(t, `^docs/(nodes|production|use)\.md$|^examples/lock_test\.go$`)
	rights := regexp.MustCompile(`ACL SETUSER locks on >\S+( .*\n)`).FindStringSubmatch(files["docs/nodes.md"])
	require.Contains(t, files["docs/production.md"], rights[1])
	_, test, _ := strings.Cut(files["examples/lock_test.go"], "\nfunc ")
	require.Contains(t, files["docs/use.md"], "\nfunc "+test)
}

func TestDocsNameOnlyTestsThatExist(t *testing.T) {
	defined := make(map[string]bool)
	for _, source := range readFiles(t, `_test\.go$`) {
		for _, found := range definedTest.FindAllStringSubmatch(source, -1) {
			defined[found[1]] = true
		}
	}
	// The pages in contrib may name tests of other projects.
	for page, text := range readFiles(t, `^(docs/.*|model/.*|\w+)\.md$`) {
		for _, found := range namedTest.FindAllStringSubmatch(text, -1) {
			if !defined[found[1]] {
				t.Errorf("%s names %s, which is in no test file", page, found[1])
			}
		}
	}
}
