package workflow_test

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type Upload struct {
	Tenant string `json:"tenant"`
	Pages  int    `json:"pages"`
}

type Page struct {
	Tenant string `json:"tenant"`
	Number int    `json:"number"`
}

// A Document has a child for each of its pages.
type Document struct {
	Scan  workflow.Child[Scan, Page, int64]
	Total workflow.Out[int64] `topic:"words"`
}

func (d *Document) Run(ctx *workflow.Context, u Upload) error {
	var scans []*workflow.Future[int64]
	for number := range u.Pages {
		scans = append(scans, d.Scan.Start(ctx, fmt.Sprint(ctx.ID(), "/", number), Page{u.Tenant, number}))
	}
	counts, err := workflow.All(ctx, scans...)
	if err != nil {
		return err
	}
	var words int64
	for _, count := range counts {
		words += count
	}
	return d.Total.Publish(ctx, words)
}

// A Scan reads one page. Four pages are read at a time, and the tenants take turns.
type Scan struct {
	Read workflow.Step[Page, int64] `step:"read,concurrent=4,cancellable"`
}

func (s *Scan) Run(ctx *workflow.Context, p Page) (int64, error) {
	return s.Read.Share(p.Tenant).Run(ctx, p)
}

var archive = sf.New("archive", sf.Options{BacklogOrder: sf.ByArrival},
	workflow.Func("document", Document{}, sf.In[Upload]{Topic: "uploads"}),
	workflow.Func("scan", Scan{Read: workflow.Do(func(context.Context, Page) (int64, error) { return 300, nil })}),
)

func Example_children() {
	k := sftest.New(nil, archive)
	release := k.Hold("read")
	k.Produce("uploads", "d-1", Upload{"acme", 50})
	fmt.Println(k.Status("document", "d-1").Waits[4:])
	release()
	fmt.Println(sftest.Published[int64](k, "words"))
	// Output:
	// [call archive/scan/d-1/4 Page and 45 more]
	// [15000]
}
