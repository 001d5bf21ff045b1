package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

const byteOrderMark = "\uFEFF"

// inBothOrders returns the bytes of each list of code units, little-endian and big-endian.
func inBothOrders(t *testing.T, lists ...any) (forms [][]byte) {
	t.Helper()
	for _, units := range lists {
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			data, err := binary.Append(nil, order, units)
			require.NoError(t, err)
			forms = append(forms, data)
		}
	}
	return forms
}

// readableForms returns text in UTF-8 with and without a mark, and in UTF-16 with one.
func readableForms(t *testing.T, text string) [][]byte {
	marked := byteOrderMark + text
	return append(inBothOrders(t, utf16.Encode([]rune(marked))), []byte(text), []byte(marked))
}

// unreadableForms returns text in UTF-32 with and without a mark, and in UTF-16 without one.
func unreadableForms(t *testing.T, text string) [][]byte {
	return inBothOrders(t, []rune(text), []rune(byteOrderMark+text), utf16.Encode([]rune(text)))
}

func savedFile(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "saved")
	require.NoError(t, os.WriteFile(path, data, 0o600))
	return path
}

func TestAConfigIsReadOrSaysHowToSaveIt(t *testing.T) {
	for _, end := range []string{"\n", "\r\n"} {
		for _, first := range []string{"", end, "# für alle" + end} {
			text := first + "prefix: a" + end + "password: pä€🔒" + end
			for _, data := range readableForms(t, text) {
				s, err := parseConfig(data)
				require.NoError(t, err, "% x", data)
				require.Equal(t, "a", s.Prefix, "% x", data)
				require.Equal(t, "pä€🔒", s.Password, "% x", data)
			}
			for _, data := range unreadableForms(t, text) {
				_, err := parseConfig(data)
				require.ErrorContains(t, err, "save the file as plain text in UTF-8", "% x", data)
			}
		}
	}
}

func TestAValueInDamagedUTF16IsRefused(t *testing.T) {
	whole := inBothOrders(t, utf16.Encode([]rune(byteOrderMark+"prefix: ab")))[0]
	_, err := parseConfig(whole[:len(whole)-1])
	require.ErrorContains(t, err, "UTF-8")
}

func TestAPasswordFileIsReadOrSaysHowToSaveIt(t *testing.T) {
	for _, password := range []string{"x", "hunter2", "€ä🔒"} {
		for _, end := range []string{"", "\n", "\r\n"} {
			for _, data := range readableForms(t, password+end) {
				got, err := readPassword("FILE", savedFile(t, data))
				require.NoError(t, err, "% x", data)
				require.Equal(t, password, got, "% x", data)
			}
			for _, data := range unreadableForms(t, password+end) {
				_, err := readPassword("FILE", savedFile(t, data))
				require.ErrorContains(t, err, "save the file as plain text in UTF-8", "% x", data)
			}
		}
	}
}

func TestAPasswordInACodePageKeepsItsBytes(t *testing.T) {
	got, err := readPassword("FILE", savedFile(t, []byte("p\xe4ss\x80\r\n")))
	require.NoError(t, err)
	require.Equal(t, "p\xe4ss\x80", got)
}

func TestUnreadableCertificatesSayHowToSaveThem(t *testing.T) {
	for _, data := range unreadableForms(t, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n") {
		path := savedFile(t, data)
		for _, s := range []Settings{{TLS: TLS{CACert: path}}, {TLS: TLS{Cert: path, Key: path}}} {
			_, err := s.tlsConfig(s.readPEM)
			require.ErrorContains(t, err, "save the file as PEM, in UTF-8", "% x", data)
		}
	}
}
