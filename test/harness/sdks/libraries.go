package sdks

import (
	"context"
	"slices"
)

// WebLibraries is python3 with what this project's SDK, its client and its tests need, and with FastAPI, Django and gunicorn.
func WebLibraries(ctx context.Context) (interpreter string, err error) {
	packages := slices.Concat([]string{"fastapi==0.170.4", "starlette==1.11.2", "httpx2==2.18.4", "django==5.2.20", "asgiref==3.14.0", "gunicorn==27.0.1"}, testPackages)
	return get(ctx, "programs", func(i *installer) (string, error) { return i.interpreter(packages) })
}

// SiteTools is python3 with what builds the manual's site.
func SiteTools(ctx context.Context) (interpreter string, err error) {
	packages := []string{
		"zensical==0.1.6", "zensical-ui==0.0.45", "mkdocstrings==1.0.8", "mkdocstrings-python==2.0.11", "griffelib==2.5.0", "mkdocs==1.6.1",
		"mkdocs-autorefs==1.4.5", "Markdown==3.11.5", "pymdown-extensions==14.1", "Pygments==2.21.1", "Jinja2==3.1.6", "click==8.5.1",
	}
	return get(ctx, "deploy", func(i *installer) (string, error) { return i.environment("python3", packages, packages[0]) })
}

// DataLibraries is an interpreter with what this project's SDK and its tests need, and with the libraries
// that steps commonly use: Django, SQLAlchemy, SQLModel, psycopg, asyncpg, numpy and pandas.
func DataLibraries(ctx context.Context) (interpreter string, err error) {
	packages := slices.Concat([]string{
		"django==5.2.20", "asgiref==3.14.0", "sqlalchemy==2.1.10", "sqlmodel==0.0.59", "psycopg[binary]==3.3.11", "asyncpg==0.32.0",
		"numpy==2.4.6", "pandas==3.1.2",
	}, testPackages)
	return get(ctx, "sdks", func(i *installer) (string, error) { return i.interpreterOf(oldestPython, packages) })
}

// PostgresClient is python3 with what this project's SDK and its tests need, and with psycopg and SQLAlchemy.
func PostgresClient(ctx context.Context) (interpreter string, err error) {
	packages := slices.Concat([]string{"psycopg==3.3.11", "psycopg-binary==3.3.11", "sqlalchemy==2.1.10"}, testPackages)
	return get(ctx, "programs", func(i *installer) (string, error) { return i.interpreter(packages) })
}
