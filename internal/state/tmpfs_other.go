//go:build !linux

package state

func onTmpfs(string) bool { return false }
