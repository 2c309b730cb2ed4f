package adminapi_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func callMapText(m adminapi.CallMap) string {
	text := fmt.Sprintf("%s: hidden %t, %d read, %d changed", m.Name, m.Hidden, m.Read, m.Changed)
	value := func(v *adminapi.CallValue) string {
		if v == nil {
			return "-"
		}
		return string(v.Bytes)
	}
	for _, e := range m.Entries {
		text += "; "
		if e.Key != nil {
			text += *e.Key
		}
		text += fmt.Sprintf("(%t %s, %t %s)", e.Known, value(e.Before), e.Written, value(e.After))
	}
	return text
}

func TestTheEntriesOfARecordedCallAreShownByRoleAndMask(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ role, mask, want string }{
		{"read-payloads", "card", "orders: hidden false, 3 read, 2 changed; 7001(true tea, true coffee); 7004(false -, true -); 7002(true <b>milk, false -); 7003(true -, false -)"},
		{"view", "card", "orders: hidden false, 3 read, 2 changed; (true , true ); (false -, true -); (true , false -); (true -, false -)"},
		{"admin", "orders", "orders: hidden true, 0 read, 0 changed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			app := controltest.New(1)
			api := serve(t, app.Join("a", 0), adminapi.Config{Masked: []string{c.mask}}, access.Config{Tokens: tokenFile(t)})
			app.Called(controltest.MapCall(greeterAt("ada"), minutesAgo(1)))
			var list adminapi.CallList
			ask(t, "GET", api+"/calls", "", "Authorization", "Bearer "+c.role).into(t, &list)
			if got := callMapText(list.Calls[0].Maps[0]); got != c.want || len(list.Calls[0].State) > 0 {
				t.Errorf("%s sees %s, and the states %+v", c.role, got, list.Calls[0].State)
			}
		})
	}
}

func TestARecordedCallListsAHundredEntriesAndCountsAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, c, changes := controltest.New(1), controltest.MapCall(greeterAt("ada"), minutesAgo(1)), mapstate.Changes{Clear: true}
		api := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		for i := range 150 {
			changes.Entries = append(changes.Entries, mapstate.Entry{Key: fmt.Sprintf("%019d", i), Value: []byte{}})
		}
		c.Answer.Mutations[0].Value = changes.Append(nil)
		app.Called(c)
		var list adminapi.CallList
		ask(t, "GET", api+"/calls", "").into(t, &list)
		if m := list.Calls[0].Maps[0]; len(m.Entries) != 100 || m.Changed != 150 || !m.Cleared || m.Entries[0].After == nil {
			t.Errorf("the map is %s", callMapText(m))
		}
	})
}
