// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

// A session runs statements: a pool, one of its connections, or a transaction.
type session interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// A database is a task's connection to the target database.
type database struct {
	*dialect
	pool  *sql.DB
	owned bool      // the task opened the pool and must close it
	conn  *sql.Conn // set only if the dialect needs session settings
}

func (s Sink) connect(ctx context.Context) (*database, error) {
	db := &database{pool: s.DB, owned: s.DB == nil}
	if db.owned {
		driverName, source, err := s.dataSource()
		if err != nil {
			return nil, err
		}
		if db.pool, err = sql.Open(driverName, source); err != nil {
			return nil, err
		}
	}
	err := db.pool.PingContext(ctx)
	switch cmp.Or(s.dialectName(), dialectOf(fmt.Sprintf("%T", db.pool.Driver()))) {
	case "postgres":
		db.dialect = postgres()
	case "sqlite":
		db.dialect = sqlite()
	case "mysql":
		if err == nil {
			db.conn, err = db.pool.Conn(ctx)
		}
		if err == nil {
			db.dialect, err = mysql(ctx, db.conn)
		}
	default:
		db.dialect = plain(db.pool, s.Placeholder)
	}
	if err != nil {
		return nil, errors.Join(err, db.close())
	}
	return db, nil
}

// dialectName returns the configured dialect, or the one that the driver implies. It returns "" if the dialect is not
// known before the pool is opened.
func (s Sink) dialectName() string {
	if s.DB != nil {
		return cmp.Or(s.Dialect, dialectOf(fmt.Sprintf("%T", s.DB.Driver())))
	}
	driverName, _, _ := s.dataSource() // Check reports the error
	return cmp.Or(s.Dialect, dialectOf(driverName))
}

// dialectOf returns the dialect for a driver's name or Go type, or "" if the driver is unknown.
func dialectOf(driver string) string {
	switch driver = strings.ToLower(driver); {
	case strings.HasPrefix(driver, "pgx"), driver == "postgres", driver == "*stdlib.driver", driver == "*pq.driver":
		return "postgres"
	case strings.Contains(driver, "mysql"):
		return "mysql"
	case strings.Contains(driver, "sqlite"):
		return "sqlite"
	}
	return ""
}

// session returns the session for statements outside of a transaction.
func (db *database) session() session {
	if db.conn != nil {
		return db.conn
	}
	return db.pool
}

// transact calls the function do in a transaction, and commits unless do returns an error.
func (db *database) transact(ctx context.Context, do func(tx session) error) error {
	begin := db.pool.BeginTx
	if db.conn != nil {
		begin = db.conn.BeginTx
	}
	tx, err := begin(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	defer tx.Rollback() //nolint:errcheck // if it fails, the connection is lost, and the transaction with it
	if db.prologue != "" {
		if _, err := tx.ExecContext(ctx, db.prologue); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
	}
	if err := do(tx); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return db.classify(fmt.Errorf("commit: %w", err)) // a deferred constraint is checked here
	}
	return nil
}

func (db *database) close() error {
	if db.conn != nil {
		// Close the connection, so that its session settings do not leak into the program's pool. Returning ErrBadConn
		// from Raw closes it.
		_ = db.conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	if db.owned {
		return db.pool.Close()
	}
	return nil
}

// each runs a query. For every result row, it scans the values into targets and then calls the function row.
func each(ctx context.Context, s session, query string, args, targets []any, row func()) error {
	found, err := s.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer found.Close()
	for found.Next() {
		if err := found.Scan(targets...); err != nil {
			return err
		}
		row()
	}
	return found.Err()
}

// dataSource returns the arguments of sql.Open. Its errors never quote the URL.
func (s Sink) dataSource() (driverName, source string, err error) {
	if s.Driver != "" {
		driverName, err = linked(s.Driver)
		return driverName, s.URL, err
	}
	address := strings.TrimPrefix(s.URL, "jdbc:")
	if path, ok := strings.CutPrefix(address, "sqlite:"); ok {
		return sqliteSource(strings.TrimPrefix(path, "//"))
	}
	u, err := url.Parse(address)
	if err != nil || strings.Contains(u.Path+u.Fragment, "@") {
		return "", "", errors.New("url: it is not a URL: write special characters of a password as %XX, or use the option password")
	}
	user := cmp.Or(s.User, u.User.Username())
	password, _ := u.User.Password()
	if password = cmp.Or(s.Password, password); password != "" {
		u.User = url.UserPassword(user, password)
	} else if user != "" {
		u.User = url.User(user)
	}
	switch u.Scheme {
	case "postgres", "postgresql":
		driverName, err = linked("pgx", "postgres")
		return driverName, u.String(), err
	case "mysql", "mariadb":
		database := strings.TrimPrefix(u.Path, "/")
		if database == "" {
			return "", "", errors.New("url: it names no database, as in mysql://user@host/db")
		}
		driverName, err = linked("mysql")
		host := net.JoinHostPort(cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), "3306"))
		return driverName, fmt.Sprintf("%s:%s@tcp(%s)/%s?%s", user, password, host, url.PathEscape(database), u.Query().Encode()), err
	}
	return "", "", errors.New("url: it must begin with postgres://, mysql:// or sqlite:, unless driver is set")
}

func sqliteSource(address string) (driverName, source string, err error) {
	path, query, _ := strings.Cut(address, "?")
	if path == "" || path == ":memory:" {
		return "", "", errors.New("url: it names no file, as in sqlite:orders.db")
	}
	driverName, err = linked("sqlite", "sqlite3")
	wait := "_pragma=busy_timeout(60000)"
	if driverName == "sqlite3" {
		wait = "_busy_timeout=60000"
	}
	return driverName, "file:" + strings.NewReplacer("%", "%25", "#", "%23").Replace(path) + "?" + wait + "&" + query, err
}

// linked returns the first of the given driver names that is registered with database/sql.
func linked(drivers ...string) (string, error) {
	has := sql.Drivers()
	for _, d := range drivers {
		if slices.Contains(has, d) {
			return d, nil
		}
	}
	return "", fmt.Errorf("driver: the program imports no database/sql driver %q; it has %q", drivers[0], has)
}

// withoutSecrets redacts the data source name and the password in a driver's error.
func (s Sink) withoutSecrets(err error) error {
	_, source, _ := s.dataSource() // Check reports the error
	secrets := []string{source, s.Password}
	if u, bad := url.Parse(strings.TrimPrefix(s.URL, "jdbc:")); bad == nil {
		password, _ := u.User.Password()
		secrets = append(secrets, password, u.Query().Get("password"))
	}
	text := err.Error()
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "xxxxx")
		}
	}
	if text == err.Error() {
		return err
	}
	return errors.New(text)
}
