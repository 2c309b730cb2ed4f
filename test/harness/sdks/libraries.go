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

// DataLibraries is an interpreter with what this project's SDK and its tests need, and with the libraries
// that steps commonly use: Django, SQLAlchemy, SQLModel, psycopg, asyncpg, numpy and pandas.
func DataLibraries(ctx context.Context) (interpreter string, err error) {
	packages := slices.Concat([]string{
		"django==5.2.20", "asgiref==3.14.0", "sqlalchemy==2.1.10", "sqlmodel==0.0.59", "psycopg[binary]==3.3.11", "asyncpg==0.32.0",
		"numpy==2.4.6", "pandas==3.1.2",
	}, testPackages)
	return get(ctx, "sdks", func(i *installer) (string, error) { return i.interpreterOf(oldestPython, packages) })
}
