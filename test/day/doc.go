// Package day is the production day: a Python application runs under steady load while it is
// deployed, rolled back, stopped and scaled, and none of that may change a result.
//
// shop.py is the application. A site has its processes, and customers are its load. The tables in
// events_test.go list what happens to the site, and findings_test.go judges the outcome.
package day
