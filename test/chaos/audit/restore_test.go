package audit

import "testing"

func TestARestoredDiskMustEqualTheNewestFolders(t *testing.T) {
	for name, spoil := range map[string]func(e *Evidence, folders []Store){
		"":                            func(*Evidence, []Store) {},
		"a partition is missing":      func(e *Evidence, _ []Store) { e.Stores = e.Stores[:1] },
		"the restore has ended early": func(e *Evidence, folders []Store) { e.Stores[0] = folders[2] },
		"only the folder has a row":   func(_ *Evidence, folders []Store) { folders[0].Rows["more"] = []byte("x") },
		"only the restore has a row":  func(e *Evidence, _ []Store) { e.Stores[1].Rows["more"] = []byte("x") },
	} {
		e := sound(t)
		folders := e.Stores
		e.Changelog = append(e.Changelog, progressRow(0, 12, "in", 0, 4))
		e.Stores = []Store{{"new", 0, 14, fold(e.Changelog, 0, 14)}, {"new", 1, 3, fold(e.Changelog, 1, 3)}}
		spoil(&e, folders)
		if found := CheckRestore(e, folders).Violations; (len(found) == 0) != (name == "") {
			t.Errorf("%q: the violations are %v", name, found)
		}
	}
}
