package provider

import (
	"regexp"
	"strings"
)

const defaultProject = "default"

// naming is the separator between the local name and the project in a full name. See
// packages/core/src/resources/names.ts.
type naming string

const (
	resourceNames naming = "."
	imageNames    naming = "@"
)

// A VM that is created from the catalog image debian/13 reports a build such as debian-13-x86_64-1a2b3c4d.
var catalogBuild = regexp.MustCompile(`^(.+)-(?:x86_64|aarch64)-[0-9a-f]{8}$`)

func (n naming) fullName(name, project string) string {
	if project == defaultProject {
		return name
	}
	return name + string(n) + project
}

// split returns the local name and the project. The project is empty if the name does not contain one.
func (n naming) split(name string) (local, project string) {
	local, project, _ = strings.Cut(name, string(n))
	return local, project
}

// isSame reports whether two references can name the same resource. A name without a project can name a resource of
// the same project or a shared resource, such as a public image.
func (n naming) isSame(a, b *string) bool {
	localA, projectA := n.split(deref(a))
	localB, projectB := n.split(deref(b))
	if projectA != "" && projectB != "" && projectA != projectB {
		return false
	}
	return localA == localB || isBuildOf(localA, localB) || isBuildOf(localB, localA)
}

func isBuildOf(build, catalogImage string) bool {
	match := catalogBuild.FindStringSubmatch(build)
	return match != nil && strings.Contains(catalogImage, "/") && match[1] == strings.Replace(catalogImage, "/", "-", 1)
}

// toReference converts a full name from the API for the state. It keeps the spelling of the prior reference, so that
// a different spelling is not reported as drift.
func (n naming) toReference(prior, fullName *string) *string {
	if fullName == nil {
		return nil
	}
	if n.isSame(prior, fullName) {
		return prior
	}
	local, _ := n.split(*fullName)
	return &local
}
